# A small organisation that follows the sun.
workspace:
  name: Example Airlines
  fallbacks:
    - {language: ca, accept: [es]}
    - {language: no, accept: [da, sv]}

regions:
  - {id: eu-west, time_zone: Europe/Lisbon, schedule: lisbon-day}
  - {id: sa-east, time_zone: America/Sao_Paulo, schedule: sao-paulo-day}

schedules:
  - id: lisbon-day
    time_zone: Europe/Lisbon
    week:
      - {days: [mon, tue, wed, thu, fri], from: "09:00", to: "13:00"}
      - {days: [mon, tue, wed, thu, fri], from: 14:00, to: 18:00}
    holidays: ["2026-12-25", 2027-01-01]
    exceptions:
      - {date: "2026-12-24", hours: [{from: "09:00", to: "12:00"}]}
      - {date: "2026-12-26", hours: []}
  - id: sao-paulo-day
    time_zone: America/Sao_Paulo
    week:
      - {days: [mon, tue, wed, thu, fri, sat], from: "22:00", to: "06:00"}

queues:
  - id: sales
    schedule: lisbon-day
    steps:
      - {after: 0s, language_level: native}
      - {after: 45s, language_level: fluent, lower_skills_by: 2, regions: [eu-west, sa-east]}
      - {after: 2m40s, language_level: translated, fallback_languages: true, lower_skills_by: 10}
    offer_timeout: 20s
    wrap_up: 30s
    max_wait: 10m
    max_size: 10000
    aging: 60s
    service_level_threshold: 46s
    overflow: {after: 1m, queue: support}
    sticky: 24h
  - id: support

agents:
  - id: ana
    name: Ana Sousa
    region: eu-west
    schedule: lisbon-day
    languages:
      - {language: pt-PT, level: native}
      - {language: no, level: working}
    skills:
      - {skill: billing, level: 7}
    queues: [sales, support]
    capacity: 3
  - id: bruno
    name: "12"
    region: sa-east
    languages: [{language: pt-BR, level: native}]
    queues: [support]
    capacity: 1
