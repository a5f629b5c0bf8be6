// @ts-nocheck
// Loads the app and reloads the page if a module fails to download, as can happen during a network change
// or a manager restart. After maxAttempts it displays the error.
const maxAttempts = 5;

import("./page.js").then(() => history.replaceState(null, ""), (problem) => {
  const attempts = 1 + Number(history.state); // history.state survives a reload and, unlike storage, cannot be disabled
  const retry = attempts < maxAttempts;
  history.replaceState(retry ? attempts : null, "");
  if (retry) {
    console.info("failed to load a module, retrying:", problem);
    setTimeout(() => location.reload(), 1000);
    return;
  }
  const text = document.createElement("p");
  text.className = "missing";
  text.textContent = `The web UI failed to start: ${problem}. Reload the page or update your browser. You can also run gitswarm status in a terminal.`;
  document.body.replaceChildren(text);
});
