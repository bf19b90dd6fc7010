// Loaded into a replica with --import. Reports each time that its event loop was blocked for more than 5 ms.
let lastMs = performance.now();
setInterval(() => {
  const nowMs = performance.now();
  if (nowMs - lastMs > 5) process.stderr.write(`blocked ${Math.round(nowMs - lastMs)}\n`);
  lastMs = nowMs;
}, 1).unref();
