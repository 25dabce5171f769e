# Sixty agents in three time zones. Each team states once what its members share.
# See "Teams" in docs/reference/settings.md.
workspace:
  name: Acme
  widgets:
    - {id: shop, origins: ["https://*.shop.example"], queues: [support], show_team: true}
  topics:
    - id: payments
      skill: billing
      examples: [I was charged twice, My card was declined, The payment failed, The amount is wrong]
    - id: delivery
      examples: [Where is my order?, My parcel is late, When will it arrive?, Do you ship abroad?]

regions:
  - {id: eu, name: Europe, time_zone: Europe/Lisbon, schedule: eu-day, neighbors: [us, ap]}
  - {id: us, name: Americas, time_zone: America/Denver, schedule: us-day, neighbors: [ap, eu]}
  - {id: ap, name: Asia-Pacific, time_zone: Asia/Tokyo, schedule: ap-day, neighbors: [eu, us]}

schedules:
  - id: eu-day
    name: Europe day shift
    time_zone: Europe/Lisbon
    week: [{days: [mon, tue, wed, thu, fri], from: 08:00, to: 16:00}]
  - id: us-day
    name: Americas day shift
    time_zone: America/Denver
    week: [{days: [mon, tue, wed, thu, fri], from: 08:00, to: 18:00}]
  - id: ap-day
    name: Asia-Pacific day shift
    time_zone: Asia/Tokyo
    week: [{days: [mon, tue, wed, thu, fri], from: 09:00, to: 17:00}]

queues:
  - {id: sales, name: Sales, priority: 1}
  - {id: support, name: Support, wrap_up: 30s}

# Each member joins the smallest group of `breaks`, so three quarters keep working.
teams:
  - id: lisbon
    name: Lisbon
    region: eu
    schedule: eu-day
    languages: [{language: pt-PT, level: native}, {language: en, level: fluent}]
    queues: [sales, support]
    capacity: 3
    breaks:
      - {days: [mon, tue, wed, thu, fri], from: 11:30, to: 12:00}
      - {days: [mon, tue, wed, thu, fri], from: 12:00, to: 12:30}
      - {days: [mon, tue, wed, thu, fri], from: 12:30, to: 13:00}
      - {days: [mon, tue, wed, thu, fri], from: 13:00, to: 13:30}
  - id: denver
    name: Denver
    region: us
    schedule: us-day
    languages: [{language: es, level: native}, {language: en, level: fluent}]
    queues: [sales, support]
    capacity: 3
    breaks:
      - {days: [mon, tue, wed, thu, fri], from: 11:30, to: 12:00}
      - {days: [mon, tue, wed, thu, fri], from: 12:00, to: 12:30}
      - {days: [mon, tue, wed, thu, fri], from: 12:30, to: 13:00}
      - {days: [mon, tue, wed, thu, fri], from: 13:00, to: 13:30}
  - id: tokyo
    name: Tokyo
    region: ap
    schedule: ap-day
    languages: [{language: ja, level: native}, {language: en, level: fluent}]
    queues: [sales, support]
    capacity: 3
    breaks:
      - - {days: [mon, tue, wed, thu, fri], from: 11:30, to: 12:00}
        - {days: [fri], from: 15:00, to: 15:15}
      - {days: [mon, tue, wed, thu, fri], from: 12:00, to: 12:30}
      - {days: [mon, tue, wed, thu, fri], from: 12:30, to: 13:00}
      - {days: [mon, tue, wed, thu, fri], from: 13:00, to: 13:30}

# A member's own field replaces the team's.
agents:
  - {id: ana, name: Ana, team: lisbon, capacity: 1}
  - {id: bruno, name: Bruno, team: lisbon}
  - {id: carla, name: Carla, team: lisbon, skills: [{skill: billing, level: 7}]}
  - {id: diogo, name: Diogo, team: lisbon}
  - {id: eva, name: Eva, team: lisbon}
  - {id: filipe, name: Filipe, team: lisbon, queues: [support, {queue: sales, rank: 2}]}
  - {id: gil, name: Gil, team: lisbon}
  - {id: helena, name: Helena, team: lisbon}
  - {id: ines, name: Ines, team: lisbon}
  - {id: joao, name: Joao, team: lisbon}
  - {id: leonor, name: Leonor, team: lisbon}
  - {id: miguel, name: Miguel, team: lisbon}
  - {id: nuno, name: Nuno, team: lisbon}
  - {id: olga, name: Olga, team: lisbon}
  - {id: pedro, name: Pedro, team: lisbon}
  - {id: rita, name: Rita, team: lisbon}
  - {id: sofia, name: Sofia, team: lisbon}
  - {id: tiago, name: Tiago, team: lisbon}
  - {id: vasco, name: Vasco, team: lisbon}
  - {id: zita, name: Zita, team: lisbon}
  - {id: abby, name: Abby, team: denver, capacity: 1}
  - {id: ben, name: Ben, team: denver}
  - {id: chloe, name: Chloe, team: denver, skills: [{skill: billing, level: 7}]}
  - {id: dan, name: Dan, team: denver}
  - {id: emma, name: Emma, team: denver}
  - {id: frank, name: Frank, team: denver, queues: [support, {queue: sales, rank: 2}]}
  - {id: grace, name: Grace, team: denver}
  - {id: henry, name: Henry, team: denver}
  - {id: iris, name: Iris, team: denver}
  - {id: jack, name: Jack, team: denver}
  - {id: kate, name: Kate, team: denver}
  - {id: liam, name: Liam, team: denver}
  - {id: mia, name: Mia, team: denver}
  - {id: noah, name: Noah, team: denver}
  - {id: owen, name: Owen, team: denver}
  - {id: paige, name: Paige, team: denver}
  - {id: quinn, name: Quinn, team: denver}
  - {id: rosa, name: Rosa, team: denver}
  - {id: sam, name: Sam, team: denver}
  - {id: tess, name: Tess, team: denver}
  - {id: aiko, name: Aiko, team: tokyo, capacity: 1}
  - {id: chie, name: Chie, team: tokyo}
  - {id: daiki, name: Daiki, team: tokyo, skills: [{skill: billing, level: 7}]}
  - {id: emi, name: Emi, team: tokyo}
  - {id: fumio, name: Fumio, team: tokyo}
  - {id: goro, name: Goro, team: tokyo, queues: [support, {queue: sales, rank: 2}]}
  - {id: hana, name: Hana, team: tokyo}
  - {id: isamu, name: Isamu, team: tokyo}
  - {id: jun, name: Jun, team: tokyo}
  - {id: kenji, name: Kenji, team: tokyo}
  - {id: mei, name: Mei, team: tokyo}
  - {id: naoki, name: Naoki, team: tokyo}
  - {id: osamu, name: Osamu, team: tokyo}
  - {id: ren, name: Ren, team: tokyo}
  - {id: sakura, name: Sakura, team: tokyo}
  - {id: taro, name: Taro, team: tokyo}
  - {id: ume, name: Ume, team: tokyo}
  - {id: wataru, name: Wataru, team: tokyo}
  - {id: yui, name: Yui, team: tokyo}
  - {id: zen, name: Zen, team: tokyo}
