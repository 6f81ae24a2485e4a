import { render } from "preact";
import { useState } from "preact/hooks";
import "./style.css";

async function fetchJson(path, options) {
  const response = await fetch(path, options);
  if (!response.ok) throw new Error(`${path} returned ${response.status}`);
  return response.json();
}

function Shop() {
  const [status, setStatus] = useState("");

  async function signIn(event) {
    event.preventDefault();
    try {
      const { token } = await fetchJson("/api/session", { method: "POST", body: event.target.password.value });
      const orders = await fetchJson("/api/orders", { headers: { Authorization: `Bearer ${token}` } });
      setStatus(`${orders.length} orders`);
    } catch (error) {
      setStatus(error.message);
    }
  }

  return (
    <main>
      <form onSubmit={signIn}>
        <label>Password <input name="password" type="password" /></label>
        <button>Sign in</button>
      </form>
      {status && <output>{status}</output>}
      <footer>__VERSION__</footer>
    </main>
  );
}

if (import.meta.env.VITE_THROWS) window.analytics.start(); // nothing defines it
render(<Shop />, document.getElementById("app"));
