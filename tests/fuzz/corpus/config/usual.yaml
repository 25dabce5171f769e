# Everything that a policy can say, once.
workspace:
  name: Acme
  order: deadline
  capacity_costs:
    - {channel: chat, weight: 1}
    - {channel: chat, kind: sales, weight: 2}
    - {channel: sms, weight: 1, interrupting: true}
  break_after: 4h
  min_break: 30m
regions:
  - {id: eu, time_zone: Europe/Berlin, schedule: day, neighbors: [us]}
  - {id: us, time_zone: America/New_York, schedule: day}
schedules:
  - id: day
    time_zone: Etc/UTC
    week: [{days: [mon], from: "08:00", to: "16:00"}]
    breaks: [{days: [mon], from: "12:00", to: "12:30"}]
    closures: [{from: "2026-12-24T14:00", to: "2026-12-27T00:00", reason: stocktaking}]
    offer_cutoff: 15m
    handover: 10m
    requeue_on_timeout: true
queues:
  - id: sales
    steps:
      - {after: 0s, language_level: fluent, nearest_regions: 0, max_rank: 1, skip_if_unstaffed: true}
      - after: 20s
        language_level: working
        drop_skills: [billing]
        prefer_regions: [eu]
        prefer_skills: [{skill: tax, level: 4}]
    simultaneous_offers: 3
    decline_reasons: [busy, wrong language]
    reoffer_after: 0s
    max_missed_offers: 3
    priority: 2
    vip_priority: 3
    service_level_target: 80%
    strategy: round_robin
    sticky: 1h
    preferred_agent_timeout: 30s
    preferred_team_timeout: 1m
    min_staff: 1
    overflow:
      - {after: 40s, queue: support}
      - {after: 0s, queue: support, min_waiting: 5, no_agent: true, service_level_below: 70%}
  - {id: support, auto_accept: true}
agents:
  - id: ana
    name: Ana
    region: eu
    languages: [{language: en, level: native}]
    queues: [{queue: sales, rank: 2, max_chats: 1}, support]
    capacity: 3
    interrupt_capacity: 1
    ramp_up: [{ends_at: 2026-12-01T09:00:00Z, capacity: 1}]
    team: red
    share: 150
  - {id: robo, name: Robo, region: eu, languages: [{language: en, level: fluent}], queues: [support], capacity: 50, bot: true}
