# The team of `meridian try`. On one node, Ana has no schedule, so she can answer at any hour.
# Visitors whose languages she lacks reach her in English, the default language.
workspace:
  name: Acme Support
  widgets:
    - id: shop
      origins: ["{{website}}"]
      queues: [support]
      show_team: true
      # A real shop leaves some visitors uninvited, to compare their conversions.
      uninvited_share: 0%
      invitations:
        - id: cart
          min_cart_value: 100
          after: 3s
          texts:
            - {language: en, text: "Any questions about the lamp or its delivery? We are here."}
            - {language: pt, text: "Dúvidas sobre o candeeiro ou a entrega? Estamos aqui."}
    - {id: help, origins: ["{{website}}"], queues: [help]}
  bots:
    - {agent: robin, kind: answers}
  # A question waits briefly for the topic's specialist, but only while one is at work.
  topics:
    - id: payments
      name: Payments
      skill: payments
      examples:
        - I was charged twice
        - My card was declined
        - The payment failed at the checkout
        - You charged me the wrong amount
        - There is a charge that I do not recognise
        - Can I pay by bank transfer?
        - I need an invoice
        - My payment did not go through
        - Fui cobrado duas vezes
    - id: repairs
      name: Repairs
      skill: repairs
      examples:
        - The lamp does not turn on
        - The light flickers
        - My lamp keeps flickering
        - It does not work any more
        - It arrived broken
        - The switch has stopped working
        - Is the repair covered by the warranty?
        - I need a spare part
    # Without a skill or a queue, a topic only appears in reports.
    - id: delivery
      name: Delivery
      examples:
        - Where is my order?
        - My parcel has not arrived
        - How long does shipping take?
        - Can I change the delivery address?
        - How can I track my parcel?
        - Do you ship abroad?

regions:
  - {id: dublin, name: Dublin, time_zone: Europe/Dublin, schedule: dublin}
  - {id: denver, name: Denver, time_zone: America/Denver, schedule: denver}
  - {id: singapore, name: Singapore, time_zone: Asia/Singapore, schedule: singapore}

schedules:
  - id: dublin
    name: Dublin day shift
    time_zone: Europe/Dublin
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "18:00"}]
  - id: denver
    name: Denver day shift
    time_zone: America/Denver
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "18:00"}]
  - id: singapore
    name: Singapore day shift
    time_zone: Asia/Singapore
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "08:00", to: "18:00"}]

queues:
  - id: support
    name: Support
    offer_timeout: 1m
    reoffer_after: 5s
    wrap_up: 30s
    service_level_target: 80%
    decline_reasons: [Too busy, Not my subject]
  - id: billing
    name: Billing
  # The bot answers first here. Ana gets the chats that it hands over.
  - id: help
    name: Help desk
    offer_timeout: 1m
    reoffer_after: 5s
    wrap_up: 30s

agents:
  - id: ana
    name: Ana Costa
    region: dublin
    queues: [support, help]
    skills: [{skill: payments, level: 5}]
    capacity: 3
    languages: [{language: pt-PT, level: native}, {language: en, level: fluent}]
  - id: mei
    name: Mei Tan
    region: singapore
    queues: [support, billing]
    skills: [{skill: repairs, level: 5}]
    capacity: 2
    languages: [{language: en, level: fluent}, {language: zh, level: native}]
  - id: robin
    name: Robin
    bot: true
    region: dublin
    queues: [help]
    capacity: 50
    languages: [{language: en, level: fluent}, {language: es, level: fluent}]

saved_replies:
  - {id: hello, text: "Hello! How can I help?"}
  - {id: moment, text: "One moment, please. I am looking into it."}
  - id: delivery
    public: true
    title: Delivery times
    text: Orders arrive within three working days. Your confirmation email has a tracking link.
    phrasings:
      - Where is my order?
      - When will my parcel arrive?
      - How long does shipping take?
      - My package is late
      - Can I track the delivery?
    translations:
      - language: es
        title: Plazos de entrega
        text: Los pedidos llegan en tres días laborables.
        phrasings: ["¿Dónde está mi pedido?", "¿Cuándo llega mi paquete?"]
  - id: refund
    public: true
    title: Returns and refunds
    text: "{{workspace_name}} takes returns for 30 days, and refunds you within a week."
    phrasings:
      - I want my money back
      - How do I return my order?
      - Can I get a refund?
      - The item arrived broken
    translations:
      - language: es
        title: Devoluciones
        text: "{{workspace_name}} acepta devoluciones durante 30 días."
        phrasings: [Quiero devolver mi pedido, Quiero un reembolso]
  - id: password
    public: true
    title: A new password
    text: Choose "Forgot password" on the sign-in page, and we will email you a link.
    phrasings:
      - I forgot my password
      - I cannot log in
      - My account is locked
    translations:
      - language: es
        title: Nueva contraseña
        text: Elija «Olvidé mi contraseña» al iniciar sesión, y le enviaremos un enlace.
        phrasings: [Olvidé mi contraseña, No puedo entrar en mi cuenta]
