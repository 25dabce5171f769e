# Each client library has an agent and a queue of its own.
regions:
  - {id: eu-west, time_zone: Europe/Lisbon, schedule: always}

schedules:
  - id: always
    time_zone: Etc/UTC
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "00:00", to: "24:00"}]

queues:
  - id: rust
  - id: python
  - id: robo

agents:
  - {id: rust, name: Rusty, region: eu-west, languages: [{language: en, level: native}], capacity: 1, queues: [rust]}
  - {id: python, name: Monty, region: eu-west, languages: [{language: en, level: native}], capacity: 1, queues: [python]}
  - {id: robo, name: Robo, region: eu-west, languages: [{language: en, level: native}], capacity: 1, queues: [robo], bot: true}
