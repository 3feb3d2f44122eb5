// Copies a button's data-copy attribute. The listener is delegated, because refreshes replace buttons.
document.addEventListener("click", async (event) => {
  const button = event.target.closest("[data-copy]");
  if (!button) return;
  const status = document.getElementById("copied");
  const copied = await copy(button.dataset.copy);
  status.textContent = (copied ? "Copied " : "The browser refused to copy. Select it here: ") + button.dataset.copy;
  clearTimeout(status.timer);
  if (copied) status.timer = setTimeout(() => { status.textContent = ""; }, 4000);
});

async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // The Clipboard API needs HTTPS or localhost.
    const write = (event) => {
      event.clipboardData.setData("text/plain", text);
      event.preventDefault();
    };
    document.addEventListener("copy", write);
    const copied = document.execCommand("copy");
    document.removeEventListener("copy", write);
    return copied;
  }
}
