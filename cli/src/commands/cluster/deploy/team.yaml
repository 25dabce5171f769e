# The first configuration of `meridian deploy`. The agent has no schedule, and can answer at any hour.
workspace:
  name: Support
  widgets:
    - {id: website, origins: {{websites}}, queues: [support]}

regions:
  - {id: "{{region}}", time_zone: "{{time_zone}}", schedule: office}

schedules:
  - id: office
    name: Office hours
    time_zone: "{{time_zone}}"
    week: [{days: [mon, tue, wed, thu, fri], from: "09:00", to: "17:00"}]

queues:
  - {id: support, name: Support, offer_timeout: 1m, reoffer_after: 5s}

agents:
  - id: "{{user}}"
    name: "{{name}}"
    region: "{{region}}"
    queues: [support]
    capacity: 3
    languages: [{language: en, level: fluent}]

saved_replies:
  - {id: hello, text: "Hello! How can I help?"}
