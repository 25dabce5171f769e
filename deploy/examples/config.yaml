# A follow-the-sun support team in three regions. The shifts cover English at every hour of the
# year. `meridian coverage show --file` displays the coverage.
# docs/reference/settings.md describes every field, and policy.yaml in this directory uses them all.
workspace:
  name: First cluster

regions:
  - {id: eu, name: Europe, time_zone: Europe/Berlin, schedule: eu-day, neighbors: [us, ap]}
  - {id: us, name: Americas, time_zone: America/New_York, schedule: us-day, neighbors: [eu, ap]}
  - {id: ap, name: Asia-Pacific, time_zone: Asia/Singapore, schedule: ap-day, neighbors: [eu, us]}

schedules:
  - id: eu-day
    name: Europe day shift
    time_zone: Europe/Berlin
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "17:00"}]
  - id: us-day
    name: Americas day shift
    time_zone: America/New_York
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "10:00", to: "19:00"}]
  - id: ap-day
    name: Asia-Pacific day shift
    time_zone: Asia/Singapore
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "07:00", to: "16:00"}]

# A visitor is served in their own language if an agent at work speaks it, and otherwise in English.
queues:
  - id: support
    name: Support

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
  # An agent without a schedule is on duty whenever signed on.
  - id: bruno
    name: Bruno
    region: us
    languages: [{language: pt-BR, level: native}, {language: en, level: native}]
    queues: [support]
    capacity: 2
