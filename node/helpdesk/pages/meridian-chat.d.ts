// The calls and events of Meridian's chat widget. Put this file among your TypeScript sources.

/** The events, with the argument of their listeners. None has a message's text. */
interface MeridianChatEvents {
  /** The widget has loaded. A later listener runs at once. */
  ready: void;
  /** The panel has appeared. */
  open: void;
  /** The panel is minimised. */
  close: void;
  /** The visitor has started a chat on this page. */
  chatStarted: void;
  /** The number of unread answers has changed. A new listener gets the number at once. */
  unread: { count: number };
}

/** Replacements for the tag's `data-` attributes. `undefined` returns to the attribute. */
interface MeridianChatOptions {
  /** The language tag that goes before the browser's, for texts and routing. */
  language?: string;
  /** The queue of the next chat. */
  queue?: string;
  /** The button's text. */
  label?: string;
}

/** The chat widget. With the snippet's stub, calls wait until it has loaded. */
interface MeridianChat {
  /** Opens the panel, even if the button is hidden or a dialog covers the page. */
  open(): void;
  /** Minimises the panel, and returns the focus to the element that opened it. */
  close(): void;
  /** Hides the button and stops invitations. An open panel stays. */
  hideButton(): void;
  /** Shows the button, unless the website's CSS hides it. */
  showButton(): void;
  /** Changes options without a page load. */
  setOptions(options: MeridianChatOptions): void;
  /** Adds a listener. */
  on<Name extends keyof MeridianChatEvents>(
    name: Name,
    listener: (event: MeridianChatEvents[Name]) => void,
  ): void;
  /** Removes a listener. */
  off<Name extends keyof MeridianChatEvents>(
    name: Name,
    listener: (event: MeridianChatEvents[Name]) => void,
  ): void;
  /** Names the visitor with a token that your server has signed. */
  identify(token?: string): void;
  /** Reads the tag again, and calls the function that `data-visitor-function` names. */
  refresh(): void;
  /** Signs the visitor out, in all tabs. Resolves when a node has confirmed it. */
  reset(): Promise<void>;
  /** Sets the cart's value for the rules of invitations. It never leaves the browser. */
  setCartValue(value: number): void;
  /** Counts a conversion for the report of invitations. */
  reportConversion(): void;
  /** Allows or stops invitations and their cookies. */
  allowInvitations(isAllowed?: boolean): void;
}

declare var meridianChat: MeridianChat;
