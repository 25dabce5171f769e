# Changes to the example team for three regions. rota.rs gives Ana her office and her hours.
queues:
  # With this strategy and many slots, the time zone decides, rather than one chat more or less.
  - {id: support, strategy: longest_idle}
  # Only Ana serves this queue until her hand-over, so no simulated colleague takes her first chat.
  - id: website
    name: Website
    offer_timeout: 1m
    reoffer_after: 5s
    wrap_up: 30s
    service_level_target: 80%
    decline_reasons: [Too busy, Not my subject]
    # The default steps would look for a fluent speaker first, and delay a hand-over in Portuguese.
    steps:
      - {after: 0s, language_level: working, skip_if_unstaffed: true}
      - {after: 30s, language_level: working, fallback_languages: true, default_language: true}

# One colleague in each office can take over a chat in Portuguese.
agents:
  - {id: ana, queues: [website, help, {queue: support, rank: 2}]}
  - {id: mei, schedule: singapore}
  - {id: jonas, capacity: 8}
  - {id: niamh, capacity: 8, languages: [{language: en, level: native}, {language: de, level: fluent}, {language: pt, level: working}]}
  - {id: diego, capacity: 8}
  - {id: sam, capacity: 8, languages: [{language: en, level: native}, {language: pt, level: working}]}
  - {id: yuki, capacity: 8}
  - id: priya
    name: Priya Nair
    region: singapore
    schedule: singapore
    queues: [support, billing]
    capacity: 8
    languages: [{language: en, level: native}, {language: pt, level: working}]
