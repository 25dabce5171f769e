# The team of write_rich.py. Wednesday, 10 June 2026 is a holiday in Lisbon.
workspace:
  name: Acme
  # The reports must outlast any date on which the sample is opened.
  event_retention_days: 36500
  support_addresses:
    - {address: help@example.com, queue: support}
    - {address: billing@example.com, queue: billing}

regions:
  - {id: eu, name: Lisbon, time_zone: Europe/Lisbon, schedule: lisbon}
  - {id: jp, name: Tokyo, time_zone: Asia/Tokyo, schedule: tokyo}
  - {id: remote, name: Remote, time_zone: Etc/UTC, schedule: always}

schedules:
  - id: lisbon
    time_zone: Europe/Lisbon
    week: [{days: [mon, tue, wed, thu, fri], from: "09:00", to: "17:00"}]
    holidays: ["2026-06-10", "2026-12-25"]
    closures: [{from: "2026-08-03T00:00", to: "2026-08-20T00:00", reason: Summer break}]
  - id: tokyo
    time_zone: Asia/Tokyo
    week: [{days: [mon, tue, wed, thu, fri], from: "09:00", to: "17:00"}]
    holidays: ["2026-07-20"]
  # Rui's schedule lacks the holidays of his office, so he works on them.
  - id: mornings
    time_zone: Europe/Lisbon
    week: [{days: [mon, wed], from: "09:00", to: "13:00"}]
  - id: always
    time_zone: Etc/UTC
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "00:00", to: "24:00"}]

queues:
  - {id: support, name: Support, wrap_up: 0s}
  - {id: billing, name: Billing, wrap_up: 0s, supervisors: [maria]}
  - {id: tickets, name: Tickets, wrap_up: 0s, external: true}

agents:
  - id: ines
    name: Inês Costa
    region: eu
    schedule: lisbon
    languages: [{language: pt, level: native}, {language: en, level: fluent}]
    queues: [support]
    capacity: 3
  - id: leo
    name: Leo Martins
    region: eu
    schedule: lisbon
    languages: [{language: en, level: native}]
    queues: [support]
    capacity: 3
  - id: rui
    name: Rui Alves
    region: eu
    schedule: mornings
    languages: [{language: en, level: fluent}]
    queues: [support]
    capacity: 2
  - id: bea
    name: Bea Nunes
    region: eu
    schedule: lisbon
    languages: [{language: en, level: fluent}]
    queues: [billing]
    capacity: 3
  - id: yui
    name: Yui Sato
    region: jp
    schedule: tokyo
    languages: [{language: ja, level: native}]
    queues: [support]
    capacity: 3
  - id: hanna
    name: Hanna Vogel
    team: helpdesk
    region: remote
    languages: [{language: de, level: native}]
    queues: [tickets]
    capacity: 10
  - id: pablo
    name: Pablo Ruiz
    team: helpdesk
    region: remote
    languages: [{language: es, level: native}]
    queues: [tickets]
    capacity: 10

absences:
  - {id: leave, agent: ines, starts_at: 2026-07-06T00:00:00Z, ends_at: 2026-07-11T00:00:00Z}

extra_shifts:
  - {id: cover, agent: rui, starts_at: 2026-07-07T08:00:00Z, ends_at: 2026-07-07T16:00:00Z}
