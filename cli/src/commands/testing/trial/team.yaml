# The team of `meridian try`. Ana has no schedule and many languages, so she can answer any visitor.
workspace:
  name: Acme Support
  widgets:
    - {id: shop, origins: ["{{website}}"], queues: [support]}
  saved_replies:
    - {name: hello, text: "Hello! How can I help?"}
    - {name: moment, text: "One moment, please. I am looking into it."}

regions:
  - {id: dublin, time_zone: Europe/Dublin, schedule: dublin}
  - {id: denver, time_zone: America/Denver, schedule: denver}
  - {id: singapore, time_zone: Asia/Singapore, schedule: singapore}

schedules:
  - id: dublin
    time_zone: Europe/Dublin
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "18:00"}]
  - id: denver
    time_zone: America/Denver
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "18:00"}]
  - id: singapore
    time_zone: Asia/Singapore
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "18:00"}]

queues:
  - id: support
    offer_timeout: 1m
    reoffer_after: 5s
    wrap_up: 30s
    service_level: 80%
    decline_reasons: [Too busy, Not my subject]
    steps: [{after: 0s, language_level: working, fallback_languages: true, language_match: script}]
  - id: billing

agents:
  - id: ana
    name: Ana Costa
    region: dublin
    queues: [support]
    capacity: 3
    languages:
      - {language: en, level: native}
      - {language: ar, level: working}
      - {language: de, level: working}
      - {language: es, level: working}
      - {language: fr, level: working}
      - {language: it, level: working}
      - {language: ja, level: working}
      - {language: ko, level: working}
      - {language: nb, level: working}
      - {language: nl, level: working}
      - {language: pl, level: working}
      - {language: pt, level: working}
      - {language: ru, level: working}
      - {language: sv, level: working}
      - {language: tr, level: working}
      - {language: zh, level: working}
  - id: mei
    name: Mei Tan
    region: singapore
    queues: [support, billing]
    capacity: 2
    languages: [{language: en, level: fluent}, {language: zh, level: native}]
