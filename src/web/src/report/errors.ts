// Shows an error of the page. This module comes first, so that it sees the errors of the others.

addEventListener("error", ({ message, lineno }) => {
  // Browsers report this when an element changes its size twice in a frame. It does no harm.
  if (message.startsWith("ResizeObserver loop")) return;
  const text = `${message} (line ${lineno})`;
  document.documentElement.dataset.error = text;
  document.getElementById("failure")!.textContent = `This report could not be drawn: ${text}`;
});

export {};
