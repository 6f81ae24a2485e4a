const vendorChunk = { codeSplitting: { groups: [{ name: "vendor", test: /node_modules/ }] } };

export default {
  oxc: { jsx: { importSource: "preact" } },
  build: { rolldownOptions: { output: process.env.SPLITS_VENDOR ? vendorChunk : {} } },
  plugins: [
    {
      name: "stamp-version", // gives the script and the stylesheet new hashes in every release
      enforce: "pre",
      transform: (code) => code.replaceAll("__VERSION__", process.env.VERSION),
    },
  ],
};
