# The team of `meridian try`. Ana has no schedule, so she can answer at any hour.
# Visitors whose languages she lacks reach her in English, the default language.
workspace:
  name: Acme Support
  widgets:
    - {id: shop, origins: ["{{website}}"], queues: [support]}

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
  - id: billing

agents:
  - id: ana
    name: Ana Costa
    region: dublin
    queues: [support]
    capacity: 3
    languages: [{language: pt-PT, level: native}, {language: en, level: fluent}]
  - id: mei
    name: Mei Tan
    region: singapore
    queues: [support, billing]
    capacity: 2
    languages: [{language: en, level: fluent}, {language: zh, level: native}]

saved_replies:
  - {id: hello, text: "Hello! How can I help?"}
  - {id: moment, text: "One moment, please. I am looking into it."}
