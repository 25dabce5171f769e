// Draws the chat button, and loads the chat in a frame. See docs/internals/pages.md.
// In a browser that is too old for the chat, the button opens a form. iOS 12 must therefore be able
// to parse this file, which rules out `?.` and `??`.
/** @typedef {{ color?: string, ink?: string, texts?: { language?: string, key?: string, text?: string }[], nodes?: string[], code?: string, message?: string }} Settings */
(() => {
  /** The tag with the options: a script, or the link that the snippet's stub has run. */
  let script = /** @type {HTMLElement} */ (document.currentScript);
  const readUrl = (/** @type {any} */ tag) => new URL(tag.src || tag.href || location.href);
  const globals = /** @type {Record<string, any>} */ (window);
  const { origin: home, href: address } = readUrl(script);
  /** An optimiser may have copied this file to the website, where it cannot find its node. */
  const mayBeCopy = home === location.origin || readUrl(script).pathname !== "/widget.js";
  // Each node may have a tag, and some sites run them again on every page.
  const stub = globals.meridianChat;
  if (stub && !stub.early) return stub.addNode(home);

  /** The options that the website has set by a call. They override the tag's. */
  /** @type {Record<string, string | undefined>} */
  const options = {};
  /** Reads an option. Tag managers drop attributes, so the address may hold it. */
  const read = (/** @type {string} */ name) =>
    /** @type {string | undefined} */ (
      [
        options[name],
        script.getAttribute(`data-${name}`),
        readUrl(script).searchParams.get(name),
      ].find((value) => value != null)
    );
  const complain = (/** @type {string} */ text) => console.error(`Meridian chat: ${text}`);
  const widget = read("widget");
  const copyAdvice = `${address} seems to be a copy; exclude widget.js from the website's optimiser`;
  if (!widget)
    return complain(
      mayBeCopy ? copyAdvice : 'the script tag needs data-widget="ID", or ?widget=ID in its src',
    );

  const flag = `meridian-chat-${widget}`;
  /** The cookie with the time of the last sign-out, which all pages of the website watch. */
  const signOutCookie = `meridian-sign-out-${widget}`;
  // These are the newest features that the chat needs: Safari 16.4, Chrome 105 and Firefox 121.
  const canChat = !!navigator.userActivation && CSS.supports("selector(:has(a))");
  const styles = canChat ? new CSSStyleSheet() : document.createElement("style");
  // The website's CSS can change only `display`, and only while the panel is closed.
  const resets = [...getComputedStyle(document.documentElement)]
    .filter((name) => !/^(display$|direction|--)/.test(name))
    .map((name) => `${name}: initial !important;`);
  const describeStyles = () => `
    :host { ${resets.join("")} }
    :host([open]) { all: initial !important; }
    :host::before, :host::after, [hidden] { display: none !important; }
    dialog { display: contents; padding: 0; border: 0; overflow: visible; }
    ::backdrop { background: none; }
    button, iframe {
      position: fixed; z-index: var(--meridian-z-index, 1000);
      ${read("side") === "left" ? "left" : "right"}: 20px; bottom: var(--meridian-bottom, 20px);
      box-sizing: border-box; border: 1px solid #8886; box-shadow: 0 4px 24px #0003;
    }
    button {
      display: flex; align-items: center; gap: 8px; margin-bottom: env(safe-area-inset-bottom);
      padding: 13px 20px; border-radius: 26px; cursor: pointer;
      background: #0a6174; color: #fff; font: 600 16px/24px system-ui;
    }
    button::before {
      content: ""; flex: none; width: 20px; height: 20px; background: currentColor;
      clip-path: path("M4 1h12q4 0 4 4v7q0 4-4 4H6l-6 4V5q0-4 4-4"); forced-color-adjust: none;
    }
    button:focus-visible { outline: 2px solid #000; outline-offset: 2px; box-shadow: 0 0 0 6px #fff; }
    [aria-busy=true] { cursor: progress; }
    b { position: absolute; top: -6px; right: -4px; }
    b:not(:empty) {
      padding: 0 7px; border-radius: 11px; font-size: 13px; line-height: 22px;
      background: #b3261e; color: #fff; box-shadow: 0 0 0 2px #fff;
    }
    iframe {
      width: 380px; height: min(640px, 100% - 20px - var(--meridian-bottom, 20px));
      border-radius: 16px;
    }
    .compact iframe { max-height: calc(var(--content) + 2px); }
    @media (max-width: 480px), (max-height: 480px) {
      iframe {
        z-index: 2147483647; inset: var(--corner); width: var(--width); height: var(--height);
        border: 0; border-radius: 0; background: #000;
        padding: env(safe-area-inset-top) env(safe-area-inset-right) env(safe-area-inset-bottom) env(safe-area-inset-left);
      }
      .compact iframe {
        --sheet: calc(var(--content) + env(safe-area-inset-bottom));
        max-height: var(--sheet); margin-top: max(0px, var(--height) - var(--sheet));
        padding-top: 0; border-radius: 16px 16px 0 0;
      }
      .compact::before { content: ""; position: fixed; z-index: 2147483647; inset: 0; background: #0005; }
    }
    @media print { button, iframe, .compact::before { display: none; } }`;

  customElements.define(
    "meridian-chat",
    class extends HTMLElement {
      // Turbo and its like restore a copy of the body, whose element would be empty.
      connectedCallback() {
        if (!this.shadowRoot) this.remove();
      }
      disconnectedCallback() {
        queueMicrotask(() => this !== host || host.isConnected || place(document.documentElement));
      }
    },
  );
  const host = document.createElement("meridian-chat");
  const root = host.attachShadow({ mode: "open" });
  const button = document.createElement("button");
  const badge = document.createElement("b");
  const frame = document.createElement("iframe");
  const panel = document.createElement("dialog");
  /** @type {ResizeObserver | undefined} */
  let coverObserver;
  /** @type {Record<keyof MeridianChatEvents, Set<(event: any) => void>>} */
  const listeners = {
    ready: new Set(),
    open: new Set(),
    close: new Set(),
    chatStarted: new Set(),
    unread: new Set(),
  };
  const nodes = new Set();
  /** The nodes of the later tags, until a frame has loaded. @type {string[]} */
  const rivals = [];
  let origin = home;
  let ready = false;
  let wanted = false;
  /** The state that the website has heard of. A frame that reloads does not change it. */
  let isOpen = false;
  /** The element that opened the panel. @type {HTMLElement | null | undefined} */
  let opener;
  /** The website's dialog from which the panel was opened. @type {Element | null | undefined} */
  let cover;
  /** The widget's settings, once the button is on the page. @type {Settings | undefined} */
  let settings;
  let loadTimer = 0;
  let titlePrefix = "";
  let unlock = () => {};
  /** Settles the promises of `reset`. The sign-out is owed while there is one. @type {(() => void)[]} */
  const signOuts = [];
  /**
   * The token of `identify`. It counts until the tag's token changes. It is empty after a sign-out
   * on another page, because this page's function may still hold the old one.
   * @type {string | undefined}
   */
  let token;
  /** @type {string | undefined} */
  let tagToken;
  /** A text with the tokens of the page's markup and of its function. Any sign-out retires them. */
  let seenText = "";
  /** A text with the other tokens of `identify`. The website may repeat one after its own `reset`. */
  let givenText = "";
  /** A text with the tokens from before the last sign-out. No cache may revive them. */
  let retiredText = "";
  /** The last sign-out that this page knows of. */
  let signOutTime = readCookie(signOutCookie);
  const isOldPage = signOutTime && predatesSignOut(signOutTime);
  /** @type {import("./invitation/main.js").SiteReports} */
  const reports = { conversions: 0 };
  /** The invitation that the visitor accepted, until they write. @type {object | undefined} */
  let invitation;

  /** @param {object} message */
  const post = (message) => frame.contentWindow && frame.contentWindow.postMessage(message, origin);

  /** Runs listeners later, so that a faulty one cannot stop the loader. */
  /** @param {keyof MeridianChatEvents} name @param {object} [event] */
  function emit(name, event, targets = [...listeners[name]]) {
    for (const listener of targets) queueMicrotask(() => listener(event));
  }

  /** @param {string} name */
  function readCookie(name) {
    const pair = document.cookie.split("; ").find((pair) => pair.startsWith(`${name}=`));
    return pair && pair.split("=")[1];
  }

  /** Stores a cookie for the widest domain that takes it, so that subdomains share it. */
  function writeCookie(/** @type {string} */ name, value = "", seconds = 30 * 86400) {
    const labels = location.hostname.split(".");
    const cookie = `${name}=${value}; path=/; samesite=lax; max-age=${value ? seconds : 0}`;
    // Firefox logs each domain that it rejects, so a top-level domain is not tried.
    for (let count = Math.min(2, labels.length); count <= labels.length; count++) {
      document.cookie = `${cookie}; domain=${labels.slice(-count).join(".")}`;
      if (value && readCookie(name) === value) return;
    }
    // WebKit takes no domain at localhost.
    document.cookie = cookie;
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
    panel.hidden = !open;
    host.toggleAttribute("open", open);
    button.hidden = open || read("button") === "hidden";
    button.ariaBusy = String(wanted && !ready);
    // Only another modal dialog escapes the backdrop and the focus trap of the website's.
    const isModal = open && cover && cover.clientWidth;
    if (panel.open && !isModal) panel.close();
    if (!panel.open && isModal) {
      host.removeAttribute("aria-hidden");
      panel.showModal();
    }
    if (open && focus) frame.focus();
    if (ready) post({ type: "shown", open, focus });
    if (isOpen ? !wanted : open) emit((isOpen = open) ? "open" : "close");
  }

  function drawUnread(count = "") {
    if (count !== badge.textContent) emit("unread", { count: +count });
    badge.textContent = count;
    drawTitle(count);
  }

  function drawTitle(count = "") {
    // A framework may still compare the title with its own.
    if (document.readyState !== "complete" || !(count || titlePrefix)) return;
    const title = document.title.slice(
      document.title.startsWith(titlePrefix) ? titlePrefix.length : 0,
    );
    titlePrefix = count && `(${count}) `;
    document.title = titlePrefix + title;
  }

  function load() {
    if (frame.parentNode || !settings || !canChat) return;
    const language = read("language");
    frame.src = `${origin}/embed/${widget}${language ? `?language=${encodeURIComponent(language)}` : ""}`;
    fitContent();
    panel.append(frame);
    clearTimeout(loadTimer);
    loadTimer = setTimeout(giveUp, 30000);
    if (nodes.size > 1) checkNode();
  }

  const readSettings = async (node = "", query = "") =>
    (await import(`${node}/embed/${widget}/launcher${query}`)).default;

  /** Loads the frame from another node if its own does not answer, or is much slower. */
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
    // A cached tag runs first even if its node is far. A known visitor stays, for their draft.
    const nearer = rivals.splice(0).filter((node) => node !== origin && !readFlag());
    setTimeout(() => isFound || nearer.forEach(ask), 250);
    setTimeout(() => isFound || nodes.forEach(ask), 1500);
  }

  /** Lets the next click try again. */
  function giveUp() {
    complain(
      `${frame.src} does not load; check the network, frame-src in the security policy, ` +
        "and that no optimiser has copied widget.js to another host",
    );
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

  /** Loads the hidden frame, which counts unread messages, if the visitor has used the chat. */
  function resume() {
    followSignOut();
    const used = readFlag();
    if (nodes.has(used) && !frame.parentNode) origin = used || home;
    if (used || wanted) load();
  }

  function openForm() {
    const query = new URLSearchParams({ page: readPageUrl() });
    for (const name of ["language", "queue"]) query.set(name, read(name) || "");
    globals.open(`${origin}/embed/${widget}/form?${query}`, "_blank", "noopener");
  }

  function open() {
    if (!canChat) return openForm();

    // Safari does not focus a button that is clicked.
    /** @type {any} */
    let source = event && event.type === "click" ? event.target : document.activeElement;
    if (!(source instanceof Element)) source = document.documentElement;
    while (source.shadowRoot && source.shadowRoot.activeElement)
      source = source.shadowRoot.activeElement;
    if (source !== frame) {
      opener = source.closest("a, button, [tabindex]") || source;
      cover =
        source.closest("[aria-modal=true], [role=dialog], :modal") ||
        document.querySelector(":modal");
      if (coverObserver) coverObserver.disconnect();
      coverObserver = new ResizeObserver(() => draw());
      if (cover) coverObserver.observe(cover);
    }

    wanted = true;
    load();
    draw(true);
  }

  function close() {
    const hadFocus = root.activeElement || panel.open;
    wanted = false;
    draw();
    // The opener may be gone or hidden. The focus then stays on the button.
    if (hadFocus) for (const target of [button, opener || button]) target.focus();
  }

  /**
   * Returns true if the website has sent this page before the sign-out. Back takes a page from the
   * cache without telling its age, so the tab notes the addresses that it has loaded since.
   * @param {string} time
   */
  function predatesSignOut(time) {
    if (+time > performance.timeOrigin) return true;

    /** @type {Partial<PerformanceNavigationTiming>[]} */
    const [{ name, type, transferSize } = {}] = performance.getEntriesByType("navigation");
    if (type === "back_forward" && !transferSize)
      return tryStorage((storage) => storage[flag + name]) !== time;
    tryStorage((storage) => (storage[flag + name] = time));
  }

  const recordSignOut = () => writeCookie(signOutCookie, (signOutTime = `${Date.now()}`));

  /** Drops the tokens that this page has got, and the frame that shows their chats. */
  function dropVisitor() {
    retiredText += seenText;
    wanted = false;
    if (frame.parentNode) reload();
  }

  /** Returns a text with the tokens that the website has written into tags and inline scripts. */
  const readMarkup = () => document.documentElement.outerHTML;

  /** Empties the widget if the visitor has signed out on another page. */
  function followSignOut() {
    const time = readCookie(signOutCookie);
    if (!time || time === signOutTime) return;
    signOutTime = time;
    token = "";
    retiredText += givenText + readMarkup();
    dropVisitor();
  }

  /** Signs the visitor out. The next page completes it if this one ends too early. */
  function reset() {
    /** @type {Promise<void>} */
    const done = new Promise((resolve) => signOuts.push(resolve));
    token = undefined;
    writeFlag("sign-out");
    recordSignOut();
    dropVisitor();
    load();
    return canChat ? done : Promise.resolve();
  }

  /** @param {string} [next] */
  function identify(next) {
    readTag();
    token = next || undefined;
    // Turbo runs an inline script again after Back.
    if (token && readMarkup().includes(token)) seenText += token;
    else givenText += token;
    if (ready) sendContext(true);
  }

  function readTag() {
    followSignOut();
    const url = `${home}/widget.js`;
    const tags = document.querySelectorAll(
      `script[src^="${url}"], link[href^="${url}"][data-widget]`,
    );
    script = /** @type {HTMLElement} */ (tags[tags.length - 1] || script);
    const found = script.dataset.visitor;
    if (found === tagToken) return;
    token = tagToken = found;
    seenText += found;
  }

  function refresh() {
    readTag();
    drawButton();
    drawUnread(badge.textContent);
    if (ready) sendContext(true);
  }

  /** @param {object} changes */
  function setOptions(changes) {
    Object.assign(options, changes);
    refresh();
  }

  const readPageUrl = () => (location.origin + location.pathname).slice(0, 1024);

  async function sendContext(isNews = false) {
    readTag();
    const source = read("visitor-function");
    const asker = frame.contentWindow;
    // The chat reports a failing function as a rejected token.
    /** @type {string | undefined} */
    let visitor = "unavailable";
    try {
      if (token !== undefined) visitor = token;
      else {
        visitor = source && (await globals[source]());
        seenText += visitor;
      }
      if (visitor && retiredText.includes(visitor)) visitor = "";
    } finally {
      const signOut = signOuts.length > 0 || readFlag() === "sign-out";
      const bookmark = tryStorage((storage) => storage.getItem(flag));
      // A frame that was loaded meanwhile may serve another visitor.
      if (asker)
        asker.postMessage(
          {
            type: "context",
            visitor,
            queue: read("queue"),
            language: read("language") || "",
            pageUrl: readPageUrl(),
            wanted,
            signOut,
            signOutTime,
            isUsedTab: !!bookmark,
            bookmark,
            isNews,
            invitation,
          },
          origin,
        );
    }
  }

  /** Lets one tab at a time start a chat. The frame has no locks if its storage is blocked. */
  async function lock() {
    /** @type {Promise<void>} */
    const released = new Promise((resolve) => (unlock = resolve));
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
    const { offsetTop, offsetLeft, width, height } = /** @type {VisualViewport} */ (visualViewport);
    frame.style.setProperty("--corner", `${offsetTop}px auto auto ${offsetLeft}px`);
    frame.style.setProperty("--width", `${width}px`);
    frame.style.setProperty("--height", `${height}px`);
  }

  /** Shortens the panel to its content. 0 restores the full height, which a new frame expects. */
  function fitContent(height = 0) {
    panel.classList.toggle("compact", height > 0);
    frame.style.setProperty("--content", `${height}px`);
  }

  /** Adds the widget to the page. Its frame loads anew. @param {Element} parent */
  function place(parent) {
    ready = false;
    fitContent();
    draw();
    parent.append(host);
  }

  /** Draws the button with the options of the current page. */
  function drawButton() {
    if (!settings) return;
    const { color = "", ink = "", texts = [] } = settings;
    const tags = [read("language") || [], navigator.languages].flat();
    const spoken =
      tags
        .map((tag) => tag.toLowerCase().split(/[-_]/)[0])
        .find((tag) => /^(en|de|es|fr|pt|pl|n[bno]|sv|ar|ja|zh)$/.test(tag)) || "en";
    const findLabel = (tag = "") =>
      (
        texts.find(({ key, language = "" }) => key === "chat" && language.split("-")[0] === tag) ||
        {}
      ).text;
    const translated = {
      ar: "محادثة",
      fr: "Discuter",
      ja: "チャット",
      pl: "Czat",
      pt: "Conversar",
      sv: "Chatta",
      zh: "在线客服",
    }[spoken];
    frame.title = read("label") || findLabel(spoken) || findLabel() || translated || "Chat";
    panel.ariaLabel = frame.title;
    button.textContent = `${frame.title} `;
    button.append(badge);
    button.style.background = color;
    button.style.color = ink;
    if (styles instanceof CSSStyleSheet) styles.replaceSync(describeStyles());
    else styles.textContent = describeStyles();
    draw();
  }

  /** @param {Settings} found */
  function start(found) {
    if (found.message && found.code !== "unavailable") return complain(found.message);

    settings = found;
    if (isOldPage) retiredText += readMarkup();
    drawButton();
    // React tolerates a foreign element only in <body>. Turbo replaces the body with each page.
    const { display, transform } = getComputedStyle(document.body);
    const isOutside = globals.Turbo || display === "none" || transform !== "none";
    place(isOutside ? document.documentElement : document.body);
    for (const node of found.nodes || []) nodes.add(node);
    resume();
    emit("ready");
  }

  addEventListener("message", ({ data, source, origin: sender }) => {
    // A frame asks for the page before it sends a message, so it sends none after a sign-out.
    followSignOut();
    if (source !== frame.contentWindow || sender !== origin) return;
    const { type } = data;
    if (type === "context") sendContext();
    if (type === "page") post({ type: "page", pageUrl: readPageUrl() });
    if (type === "chatStarted") emit("chatStarted");
    if (type === "height") fitContent(data.height);
    if (type === "lock") lock();
    if (type === "unlock") unlock();
    if (type === "close") close();
    if (type === "reload") reload();
    if (type === "cleared") recordSignOut();
    if (type === "signedOut") {
      writeFlag();
      tryStorage((storage) => storage.removeItem(flag));
      for (const settle of signOuts.splice(0)) settle();
    }
    if (type === "ready") {
      const focus = wanted;
      clearTimeout(loadTimer);
      ready = true;
      if (data.open) wanted = true;
      draw(focus);
    }
    if (type === "unread") drawUnread(String(data.count || ""));
    if (type === "used" && readFlag() !== "sign-out") {
      invitation = undefined;
      writeFlag(origin);
      tryStorage((storage) => storage.getItem(flag) || storage.setItem(flag, "1"));
    }
    if (type === "bookmark" && readFlag() !== "sign-out")
      tryStorage((storage) => storage.setItem(flag, data.bookmark));
  });
  addEventListener("load", () => drawUnread(badge.textContent));
  // The visitor may have written on another page, while this one was cached or in the background.
  addEventListener("pageshow", resume);
  addEventListener("visibilitychange", () => document.hidden || resume());
  // A window beside this one causes no event, and only cookies reach the other subdomains.
  setInterval(followSignOut, 1000);
  // Turbo may morph the tag, or keep it from running again.
  addEventListener("turbo:load", refresh);
  addEventListener("turbo:before-cache", () => drawTitle());
  if (canChat && visualViewport) {
    visualViewport.addEventListener("resize", fitViewport);
    visualViewport.addEventListener("scroll", fitViewport);
    fitViewport();
  }

  frame.allow = "autoplay";
  badge.ariaLive = "polite";
  button.onclick = open;
  // Only a click on the backdrop reaches the panel.
  panel.onclick = panel.oncancel = close;
  if (styles instanceof CSSStyleSheet) root.adoptedStyleSheets = [styles];
  else root.append(styles);
  root.append(button, panel);

  const parsed = new Promise((resolve) => {
    if (document.readyState === "loading") addEventListener("DOMContentLoaded", resolve);
    else resolve(null);
  });
  let isStarted = false;
  let endHeadStart = () => {};
  /**
   * Only the first tag's node is asked at first, because each question costs a connection.
   * @type {Promise<void>}
   */
  const headStart = new Promise((resolve) => {
    endHeadStart = resolve;
    setTimeout(resolve, 750);
  });

  /** Gives the other nodes time to answer, before the button appears without its settings. */
  function yieldToOthers() {
    endHeadStart();
    return new Promise((resolve) => setTimeout(resolve, 1500, {}));
  }

  /** @param {string} node */
  async function addNode(node) {
    refresh();
    nodes.add(node);
    if (node !== home) {
      if (!frame.src && !rivals.includes(node)) rivals.push(node);
      await headStart;
    }
    if (isStarted) return;
    const isSuspect = mayBeCopy && node === home;
    const found = await readSettings(node).catch(() =>
      isSuspect ? endHeadStart() : yieldToOthers(),
    );
    if (!found) return complain(copyAdvice);
    if (isStarted) return;
    isStarted = true;
    origin = node;
    await parsed;
    start(found);
    if (!found.invitations || !canChat) return;

    const { watchRules } = await import(node + found.invitations.script);
    watchRules(found.invitations, {
      widget,
      button,
      reports,
      read,
      readCookie,
      writeCookie,
      nodes: [...new Set([node, ...nodes])],
      isKnown: () => !!(token || read("visitor") || read("visitor-function")),
      isUsed: () => !!(frame.parentNode || readFlag()),
      accept(/** @type {object} */ accepted) {
        invitation = accepted;
        open();
      },
    });
  }

  /** @param {Partial<typeof reports>} news */
  function report(news) {
    Object.assign(reports, news);
    if (reports.onChange) reports.onChange();
  }

  /** @type {MeridianChat} */
  const calls = {
    open,
    close,
    hideButton: () => setOptions({ button: "hidden" }),
    showButton: () => setOptions({ button: "" }),
    setOptions,
    on(name, listener) {
      if (!listeners[name]) return complain(`there is no event "${name}"`);
      listeners[name].add(listener);
      if (name === "ready" && settings) emit(name, undefined, [listener]);
      if (name === "unread") emit(name, { count: +badge.textContent }, [listener]);
    },
    off: (name, listener) => listeners[name] && listeners[name].delete(listener),
    identify,
    refresh() {
      readTag();
      token = token || undefined;
      refresh();
    },
    reset,
    setCartValue: (cartValue = 0) => report({ cartValue }),
    reportConversion: () => report({ conversions: reports.conversions + 1 }),
    allowInvitations: (isAllowed = true) => report({ isAllowed }),
  };
  globals.meridianChat = { ...calls, addNode };
  addNode(home);

  if (!stub) return;

  // The website may have kept a reference to the snippet's stub.
  Object.assign(stub, calls);
  for (const [name, values, resolve] of stub.early) {
    if (name in globals.meridianChat) resolve(globals.meridianChat[name](...values));
    else complain(`there is no call "${String(name)}"`);
  }
})();
