// Usage: node server.js PORT REDIRECT_URI. Any email address and password sign in.
import Provider from "oidc-provider";

const [port, redirectUri] = process.argv.slice(2);
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [{ client_id: "portal", client_secret: "test+secret/100%", redirect_uris: [redirectUri] }],
  claims: { email: ["email", "email_verified"], profile: ["groups"] },
  findAccount: (context, email) => ({
    accountId: email,
    claims: () => ({ sub: email, email, email_verified: true, groups: ["sre"] }),
  }),
});
// Its pages would load a font from Google. The policy blocks any other such request, which then fails the test.
provider.use(async (context, next) => {
  context.set("Content-Security-Policy", "default-src 'unsafe-inline'");
  await next();
  if (typeof context.body === "string") context.body = context.body.replace(/@import url\(.*\);/g, "");
});
provider.listen(Number(port), "127.0.0.1");
