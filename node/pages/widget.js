// Draws the chat button, and loads the chat in a frame. See docs/internals/pages.md.
(() => {
  let script = /** @type {HTMLScriptElement} */ (document.currentScript);
  const globals = /** @type {Record<string, any>} */ (window);
  const home = new URL(script.src).origin;
  // Each node may have a tag, and some sites run them again on every page.
  if (globals.meridianChat) return globals.meridianChat.addNode(home);

  /** Reads an option. Tag managers drop attributes, so the address may hold it. */
  const read = (/** @type {string} */ name) =>
    script.getAttribute(`data-${name}`) ?? new URL(script.src).searchParams.get(name) ?? undefined;
  const complain = (/** @type {string} */ text) => console.error(`Meridian chat: ${text}`);
  const widget = read("widget");
  if (!widget) return complain('the script tag needs data-widget="ID", or ?widget=ID in its src');

  const language = read("language");
  const flag = `meridian-chat-${widget}`;
  const styles = new CSSStyleSheet();
  styles.replaceSync(`
    :host { all: initial !important; }
    :host::before, :host::after, [hidden] { display: none !important; }
    button, iframe {
      position: fixed; z-index: var(--meridian-z-index, 1000);
      ${read("side") === "left" ? "left" : "right"}: 20px; bottom: var(--meridian-bottom, 20px);
      box-sizing: border-box; border: 1px solid #8886; box-shadow: 0 4px 24px #0003;
    }
    button {
      padding: 14px 24px; border-radius: 26px 26px 6px; cursor: pointer;
      background: #0a6174; color: #fff; font: 600 16px/24px system-ui;
    }
    button:focus-visible { outline: 2px solid #000; outline-offset: 2px; box-shadow: 0 0 0 6px #fff; }
    [aria-busy=true] { cursor: progress; }
    b:not(:empty) {
      margin-inline-start: 4px; padding: 2px 8px; border-radius: 12px;
      background: #b3261e; color: #fff; box-shadow: 0 0 0 2px #fff;
    }
    iframe {
      width: 380px; height: min(640px, 100% - 20px - var(--meridian-bottom, 20px));
      border-radius: 16px;
    }
    @media (max-width: 480px), (max-height: 480px) {
      iframe {
        z-index: 2147483647; inset: var(--corner); width: var(--width); height: var(--height);
        border: 0; border-radius: 0;
      }
    }
    @media print { button, iframe { display: none; } }`);

  const host = document.createElement("meridian-chat");
  const root = host.attachShadow({ mode: "open" });
  const button = document.createElement("button");
  const badge = document.createElement("b");
  const frame = document.createElement("iframe");
  const observer = new MutationObserver(() => host.isConnected || place(document.documentElement));
  const nodes = new Set();
  let origin = home;
  let ready = false;
  let wanted = false;
  let loadTimer = 0;
  let titlePrefix = "";
  let unlock = () => {};
  /** Settles the promises of `reset`. The sign-out is owed while there is one. @type {(() => void)[]} */
  const signOuts = [];
  /** The token of `identify`. It counts until the tag's token changes. @type {string | undefined} */
  let token;
  /** @type {string | undefined} */
  let tagToken;
  const seenTokens = new Set();
  /** The tokens before the last `reset`. A tag that returns from a cache must not revive them. */
  const retiredTokens = new Set();
  /** @type {import("./invitation/main.js").SiteReports} */
  const reports = { conversions: 0 };
  /** The invitation that the visitor accepted, until they write. @type {object | undefined} */
  let invitation;

  /** @param {object} message */
  const post = (message) => frame.contentWindow?.postMessage(message, origin);

  /** @param {string} name */
  function readCookie(name) {
    const pair = document.cookie.split("; ").find((pair) => pair.startsWith(`${name}=`));
    return pair?.split("=")[1];
  }

  /** Stores a cookie for the widest domain that takes it, so that subdomains share it. */
  function writeCookie(/** @type {string} */ name, value = "", seconds = 30 * 86_400) {
    const labels = location.hostname.split(".");
    const cookie = `${name}=${value}; path=/; samesite=lax; max-age=${value ? seconds : 0}`;
    // Firefox logs each domain that it rejects, so a top-level domain is not tried.
    for (let count = Math.min(2, labels.length); count <= labels.length; count++) {
      document.cookie = `${cookie}; domain=${labels.slice(-count).join(".")}`;
      if (value && readCookie(name) === value) return;
    }
  }

  /** Returns the last frame's origin, "sign-out" or nothing. */
  const readFlag = () => readCookie(flag);
  const writeFlag = (value = "") => writeCookie(flag, value);

  /** @param {(storage: Storage) => unknown} action */
  function tryStorage(action) {
    try {
      return action(sessionStorage);
    } catch {
      // Storage is blocked.
    }
  }

  /** The button stays until the frame works, so an error page never covers the site. */
  function draw(focus = false) {
    const open = wanted && ready;
    frame.hidden = !open;
    button.hidden = open;
    button.ariaBusy = String(wanted && !ready);
    if (open && focus) frame.focus();
    if (ready) post({ type: "shown", open, focus });
  }

  function drawUnread(count = "") {
    badge.textContent = count;
    // A framework may still compare the title with its own.
    if (document.readyState !== "complete" || !(count || titlePrefix)) return;
    const title = document.title.slice(
      document.title.startsWith(titlePrefix) ? titlePrefix.length : 0,
    );
    titlePrefix = count && `(${count}) `;
    document.title = titlePrefix + title;
  }

  function load() {
    if (frame.parentNode) return;
    frame.src = `${origin}/embed/${widget}${language ? `?language=${encodeURIComponent(language)}` : ""}`;
    root.append(frame);
    clearTimeout(loadTimer);
    loadTimer = setTimeout(giveUp, 30_000);
    if (nodes.size > 1) checkNode();
  }

  const readSettings = async (node = "", query = "") =>
    (await import(`${node}/embed/${widget}/launcher${query}`)).default;

  /** Loads the frame from another node if its own does not answer. */
  function checkNode() {
    let isFound = false;
    async function ask(node = origin) {
      const { code } = await readSettings(node, `?${Date.now()}`).catch(() => ({ code: 1 }));
      if (code || isFound || ready) return;
      isFound = true;
      if (node === origin) return;
      origin = node;
      reload();
    }
    ask();
    setTimeout(() => isFound || nodes.forEach(ask), 1500);
  }

  /** Lets the next click try again. */
  function giveUp() {
    complain(`${frame.src} does not load; check the network, and frame-src in the security policy`);
    wanted = false;
    frame.remove();
    draw();
  }

  function reload() {
    ready = false;
    frame.remove();
    unlock();
    drawUnread();
    draw();
    load();
  }

  function open() {
    wanted = true;
    load();
    draw(true);
  }

  function close() {
    wanted = false;
    draw();
    button.focus();
  }

  /** Signs the visitor out. The next page completes it if this one ends too early. */
  function reset() {
    const done = new Promise((resolve) => signOuts.push(() => resolve(undefined)));
    token = undefined;
    for (const seen of seenTokens) retiredTokens.add(seen);
    writeFlag("sign-out");
    wanted = false;
    reload();
    return done;
  }

  /** @param {string} [next] */
  function identify(next) {
    readTag();
    token = next || undefined;
    seenTokens.add(token);
    if (ready) sendContext(true);
  }

  function readTag() {
    script =
      [...document.scripts].findLast(({ src }) => src.startsWith(`${home}/widget.js`)) ?? script;
    const found = script.dataset.visitor;
    if (found === tagToken) return;
    tagToken = found;
    token = retiredTokens.has(found) ? undefined : found;
    seenTokens.add(found);
  }

  function refresh() {
    readTag();
    drawUnread(badge.textContent);
    if (ready) sendContext(true);
  }

  async function sendContext(isNews = false) {
    readTag();
    const source = read("visitor-function");
    const asker = frame.contentWindow;
    // The chat reports a failing function as a rejected token.
    /** @type {string | undefined} */
    let visitor = "unavailable";
    try {
      visitor = token ?? (source && (await globals[source]()));
    } finally {
      const pageUrl = (location.origin + location.pathname).slice(0, 1024);
      const signOut = signOuts.length > 0 || readFlag() === "sign-out";
      const isUsedTab = !!tryStorage((storage) => storage.getItem(flag));
      // A frame that was loaded meanwhile may serve another visitor.
      asker?.postMessage(
        {
          type: "context",
          visitor,
          queue: read("queue"),
          pageUrl,
          wanted,
          signOut,
          isUsedTab,
          isNews,
          invitation,
        },
        origin,
      );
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

  /** Keeps the field on a phone's screen: above the keyboard, and on a page that is too wide. */
  function fitViewport() {
    const { offsetTop, offsetLeft, width, height } = visualViewport ?? {};
    frame.style.setProperty("--corner", `${offsetTop}px auto auto ${offsetLeft}px`);
    frame.style.setProperty("--width", `${width}px`);
    frame.style.setProperty("--height", `${height}px`);
  }

  /** Adds the widget to the page, and again if the site removes it. @param {Element} parent */
  function place(parent) {
    ready = false;
    draw();
    parent.append(host);
    for (const node of [document, document.documentElement, parent])
      observer.observe(node, { childList: true });
  }

  /** @param {{ color?: string, texts?: { language?: string, key?: string, text?: string }[], nodes?: string[], code?: string, message?: string }} settings */
  function start({ color, texts = [], nodes: others = [], code, message }) {
    if (message && code !== "unavailable") return complain(message);

    const tags = [language ?? [], navigator.languages].flat();
    const spoken =
      tags
        .map((tag) => tag.toLowerCase().split(/[-_]/)[0])
        .find((tag) => /^(en|de|es|fr|pt|pl|n[bno]|sv|ar|ja|zh)$/.test(tag)) ?? "en";
    const findLabel = (tag = "") =>
      texts.find((text) => text.key === "chat" && (text.language ?? "").split("-")[0] === tag)
        ?.text;
    const translated = {
      ar: "محادثة",
      fr: "Discuter",
      ja: "チャット",
      pl: "Czat",
      pt: "Conversar",
      sv: "Chatta",
      zh: "在线客服",
    }[spoken];
    frame.title = read("label") ?? findLabel(spoken) ?? findLabel() ?? translated ?? "Chat";
    button.append(frame.title, " ", badge);
    if (color) {
      const [red, green, blue] = [1, 3, 5].map(
        (at) => ((parseInt(color.slice(at, at + 2), 16) / 255 + 0.055) / 1.055) ** 2.4,
      );
      button.style.background = color;
      button.style.color = 0.2126 * red + 0.7152 * green + 0.0722 * blue > 0.179 ? "#000" : "#fff";
    }

    // React tolerates a foreign element only in <body>.
    const { display, transform } = getComputedStyle(document.body);
    place(display === "none" || transform !== "none" ? document.documentElement : document.body);
    for (const node of others) nodes.add(node);
    const used = readFlag() ?? "";
    if (nodes.has(used) && !frame.parentNode) origin = used;
    // The hidden frame counts unread messages.
    if (used) load();
  }

  addEventListener("message", ({ data, source, origin: sender }) => {
    if (source !== frame.contentWindow || sender !== origin) return;
    if (data.type === "context") sendContext();
    if (data.type === "lock") lock();
    if (data.type === "unlock") unlock();
    if (data.type === "close") close();
    if (data.type === "reload") reload();
    if (data.type === "signedOut") {
      writeFlag();
      tryStorage((storage) => storage.removeItem(flag));
      for (const settle of signOuts.splice(0)) settle();
    }
    if (data.type === "ready") {
      const focus = wanted;
      clearTimeout(loadTimer);
      ready = true;
      wanted ||= !!data.open;
      draw(focus);
    }
    if (data.type === "unread") drawUnread(String(data.count || ""));
    if (data.type === "used" && readFlag() !== "sign-out") {
      invitation = undefined;
      writeFlag(origin);
      tryStorage((storage) => storage.setItem(flag, "1"));
    }
  });
  addEventListener("load", () => drawUnread(badge.textContent));
  visualViewport?.addEventListener("resize", fitViewport);
  visualViewport?.addEventListener("scroll", fitViewport);

  frame.allow = "autoplay";
  badge.ariaLive = "polite";
  button.onclick = open;
  root.adoptedStyleSheets = [styles];
  root.append(button);
  fitViewport();

  const parsed = new Promise((resolve) => {
    if (document.readyState === "loading") addEventListener("DOMContentLoaded", resolve);
    else resolve(null);
  });
  let isStarted = false;

  /** @param {string} node */
  async function addNode(node) {
    refresh();
    nodes.add(node);
    if (isStarted) return;
    const settings = await readSettings(node).catch(() => ({}));
    await parsed;
    if (isStarted) return;
    isStarted = true;
    start(settings);
    if (!settings.invitations) return;

    const { watchRules } = await import(node + settings.invitations.script);
    watchRules(settings.invitations, {
      widget,
      button,
      reports,
      read,
      readCookie,
      writeCookie,
      nodes: [...new Set([node, ...nodes])],
      isKnown: () => !!(token ?? read("visitor") ?? read("visitor-function")),
      isUsed: () => !!(frame.parentNode || readFlag()),
      accept(/** @type {object} */ accepted) {
        invitation = accepted;
        open();
      },
    });
  }

  /** @param {Partial<typeof reports>} news */
  function report(news) {
    Object.assign(reports, news).onChange?.();
  }

  globals.meridianChat = {
    open,
    close,
    identify,
    refresh,
    reset,
    addNode,
    setCartValue: (cartValue = 0) => report({ cartValue }),
    reportConversion: () => report({ conversions: reports.conversions + 1 }),
    allowInvitations: (isAllowed = true) => report({ isAllowed }),
  };
  addNode(home);
})();
