# A support team in three regions that follows the sun: one begins its day before another ends its own, so somebody who speaks English is at work at every
# hour of the year. `meridian sun show --file` draws it; docs/settings.md has every field, and policy.yaml beside this file says all of them.
workspace:
  name: First cluster
  # Whoever asks for these when nobody who speaks them is at work is soon served in English.
  fallbacks:
    - {language: de, accept: [en]}
    - {language: es, accept: [en]}
    - {language: pt, accept: [en]}
    - {language: zh, accept: [en]}

regions:
  - {id: eu, zone: Europe/Berlin, schedule: eu-day, neighbours: [us, ap]}
  - {id: us, zone: America/New_York, schedule: us-day, neighbours: [eu, ap]}
  - {id: ap, zone: Asia/Singapore, schedule: ap-day, neighbours: [eu, us]}

schedules:
  - id: eu-day
    zone: Europe/Berlin
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "17:00"}]
  - id: us-day
    zone: America/New_York
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "10:00", to: "19:00"}]
  - id: ap-day
    zone: Asia/Singapore
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "07:00", to: "16:00"}]

queues:
  - id: support
    steps:
      - {after: 0s, language_level: fluent}
      - {after: 30s, language_level: fluent, fallback_languages: true}

agents:
  - id: greta
    name: Greta
    region: eu
    schedule: eu-day
    languages: [{language: de, level: native}, {language: en, level: fluent}]
    queues: [support]
    capacity: 3
  - id: carmen
    name: Carmen
    region: us
    schedule: us-day
    languages: [{language: es, level: native}, {language: en, level: native}]
    queues: [support]
    capacity: 3
  - id: wei
    name: Wei
    region: ap
    schedule: ap-day
    languages: [{language: zh, level: native}, {language: en, level: fluent}]
    queues: [support]
    capacity: 3
  # Without a schedule: at work whenever he is signed on.
  - id: bruno
    name: Bruno
    region: us
    languages: [{language: pt-BR, level: native}, {language: en, level: native}]
    queues: [support]
    capacity: 2
