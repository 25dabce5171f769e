// Draws the chat button on a website, and loads the chat in a frame on the first click.
(() => {
  const script = /** @type {HTMLScriptElement} */ (document.currentScript);
  const globals = /** @type {Record<string, any>} */ (window);
  if (globals.meridianChat) return;

  const settings = script.dataset;
  const { origin } = new URL(script.src);
  const flag = `meridian-chat-${settings.widget}`;
  const translated = { ar: "محادثة", ja: "チャット", pl: "Czat" }[navigator.language.slice(0, 2)];

  const styles = new CSSStyleSheet();
  styles.replaceSync(`
    :host { all: initial !important; }
    :host::before, :host::after, [hidden] { display: none !important; }
    button, iframe {
      position: fixed; z-index: var(--meridian-z-index, 1000);
      ${settings.side === "left" ? "left" : "right"}: 20px; bottom: var(--meridian-bottom, 20px);
      box-sizing: border-box; border: 1px solid #8886; box-shadow: 0 4px 24px #0003;
    }
    button {
      padding: 14px 24px; border-radius: 26px 26px 6px; cursor: pointer;
      background: var(--meridian-color, #0a6174); color: #fff; font: 600 16px/24px system-ui;
    }
    button:focus-visible { outline: 2px solid #000; outline-offset: 2px; box-shadow: 0 0 0 6px #fff; }
    [aria-busy=true] { cursor: progress; }
    b:not(:empty) { padding: 2px 8px; border-radius: 12px; background: #fff; color: #000; }
    iframe {
      width: 380px; height: min(640px, 100% - 20px - var(--meridian-bottom, 20px));
      border-radius: 16px;
    }
    @media (max-width: 480px), (max-height: 480px) {
      iframe {
        z-index: 2147483647; inset: var(--top) 0 auto; width: 100%; height: var(--height);
        border: 0; border-radius: 0;
      }
    }
    @media print { button, iframe { display: none; } }`);

  const host = document.createElement("meridian-chat");
  const root = host.attachShadow({ mode: "open" });
  const button = document.createElement("button");
  const badge = document.createElement("b");
  const frame = document.createElement("iframe");
  let ready = false;
  let wanted = false;
  let unlock = () => {};

  /** @param {object} message */
  const post = (message) => frame.contentWindow?.postMessage(message, origin);

  /** The button stays until the frame works, so an error page never covers the site. */
  function draw() {
    const open = wanted && ready;
    frame.hidden = !open;
    button.hidden = open;
    button.ariaBusy = String(wanted && !ready);
    if (open) frame.focus();
    if (ready) post({ type: "shown", open });
  }

  function open() {
    wanted = true;
    if (!ready) root.append(frame);
    draw();
  }

  function close() {
    wanted = false;
    draw();
    button.focus();
  }

  function reset() {
    wanted = ready = false;
    badge.textContent = "";
    frame.remove();
    unlock();
    draw();
  }

  /** Keeps the field above a phone's keyboard. */
  function fitViewport() {
    frame.style.setProperty("--top", `${visualViewport?.offsetTop}px`);
    frame.style.setProperty("--height", `${visualViewport?.height}px`);
  }

  /** @param {(storage: Storage) => unknown} action */
  function tryStorage(action) {
    try {
      return action(localStorage);
    } catch {
      // Storage is blocked. The chat then resumes with a click.
    }
  }

  async function sendContext() {
    const { visitorFunction, queue } = settings;
    const pageUrl = (location.origin + location.pathname).slice(0, 1024);
    // The chat reports a failing function as a rejected token.
    /** @type {string | undefined} */
    let visitor = "unavailable";
    try {
      visitor = visitorFunction ? await globals[visitorFunction]() : settings.visitor;
    } finally {
      post({ type: "context", visitor, queue, pageUrl });
    }
  }

  /** Lets one tab at a time start a chat. The frame has no locks if its storage is blocked. */
  async function lock() {
    const released = new Promise((resolve) => (unlock = () => resolve(null)));
    function grant() {
      post({ type: "lock" });
      return released;
    }
    try {
      await navigator.locks.request(flag, grant);
    } catch {
      grant();
    }
  }

  addEventListener("message", ({ data, source, origin: sender }) => {
    if (source !== frame.contentWindow || sender !== origin) return;
    if (data.type === "context") sendContext();
    if (data.type === "lock") lock();
    if (data.type === "unlock") unlock();
    if (data.type === "close") close();
    if (data.type === "ready") {
      ready = true;
      draw();
    }
    if (data.type === "status") {
      badge.textContent = data.unread || "";
      tryStorage((storage) =>
        data.running ? storage.setItem(flag, "1") : storage.removeItem(flag),
      );
    }
  });
  visualViewport?.addEventListener("resize", fitViewport);
  visualViewport?.addEventListener("scroll", fitViewport);

  frame.src = `${origin}/embed/${settings.widget}`;
  frame.title = settings.label ?? translated ?? "Chat";
  frame.allow = "autoplay";
  badge.ariaLive = "polite";
  button.append(frame.title, " ", badge);
  button.onclick = open;
  root.adoptedStyleSheets = [styles];
  root.append(button);
  // A running chat loads hidden, to keep its place and count unread messages.
  if (tryStorage((storage) => storage.getItem(flag))) root.append(frame);
  fitViewport();
  draw();
  // Some sites replace <body> when they navigate.
  document.documentElement.append(host);
  globals.meridianChat = { open, close, reset };
})();
