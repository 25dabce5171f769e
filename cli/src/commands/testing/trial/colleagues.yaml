# More agents for team.yaml, who work in the example week.
agents:
  - id: diego
    name: Diego Vargas
    region: denver
    schedule: denver
    queues: [support, billing]
    capacity: 2
    languages: [{language: es, level: native}, {language: en, level: fluent}]
  - id: jonas
    name: Jonas Richter
    region: dublin
    schedule: dublin
    queues: [support]
    capacity: 2
    languages: [{language: de, level: native}, {language: en, level: fluent}]
  - id: niamh
    name: Niamh Byrne
    region: dublin
    schedule: dublin
    queues: [support, billing]
    capacity: 2
    languages: [{language: en, level: native}, {language: de, level: fluent}]
  - id: sam
    name: Sam Carter
    region: denver
    schedule: denver
    queues: [support]
    capacity: 2
    languages: [{language: en, level: native}]
  - id: yuki
    name: Yuki Mori
    region: singapore
    schedule: singapore
    queues: [support]
    capacity: 2
    languages: [{language: ja, level: native}, {language: en, level: fluent}]
