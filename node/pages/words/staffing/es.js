export default {
  replaying: "Simulando la semana …",
  waiting: "Esperando al plan de otra persona …",
  shortHistory: "Hay muy pocos chats registrados: {number}. Una predicción necesita {minimum}.",
  invalidLine: "No se puede leer la línea {line} del archivo.",
  PLAN_PROBLEM_KIND_NO_WORK:
    "Nadie ha terminado un chat en estos días, así que no hay nada que simular.",
  PLAN_PROBLEM_KIND_INTERRUPTED: "La conexión se ha cortado y el plan se ha detenido.",
  PLAN_PROBLEM_KIND_REPLACED: "Has iniciado otro plan, y este se ha detenido.",
  PLAN_PROBLEM_KIND_TOO_LARGE:
    "Este plan es demasiado grande para el servidor. Prueba con menos semanas o menos chats.",

  wouldBring: "Qué aportarían los cambios",
  expected: "Qué cabe esperar",
  goal: "Meta {share}",
  before: "Antes",
  after: "Después",
  asScheduled: "Con los turnos actuales",
  answeredIn: "Atendidos en {time}",
  answeredInTime: "Atendidos a tiempo",
  inOwnLanguage: "{answered}, en su idioma",
  inAnyLanguage: "{answered}, cualquier idioma",
  translated: "A tiempo con traducción automática",
  giveUp: "Visitantes que abandonan",
  doubt:
    "Los intervalos entre paréntesis se cumplen en 9 de cada 10 semanas, si los visitantes y el equipo actúan como se espera. Una semana real puede variar más.",
  noClearChange: "Sin cambio claro en {languages}.",
  mismatch: "La simulación difiere demasiado de tus chats registrados, así que no predice nada.",
  PLAN_NOTE_KIND_ASSUMED_WORK:
    "Hay pocos chats registrados, así que se supone que un chat dura {length} y que los visitantes esperan unos {patience}.",
  PLAN_NOTE_KIND_THIN_HISTORY:
    "Hay pocos datos (chats: {chats}, en {days}), así que las cifras son aproximadas.",
  PLAN_NOTE_KIND_VOLUMES:
    "Chats en tu archivo: {chats} por semana. Sus horas se leen en {timeZone}, y las que omite no tienen chats.",
  PLAN_NOTE_KIND_OMITTED_DATES: "Las fechas fuera de los días simulados no cuentan: {dates}.",
  PLAN_NOTE_KIND_UNLIKE_HISTORY:
    "Se atendió a tiempo el {recorded}, pero la próxima semana muestra un {predicted} sin ningún cambio. Puede deberse a un festivo o a turnos nuevos.",
  PLAN_NOTE_KIND_NO_SHIFTS:
    "Para quienes no tienen turnos se supone el horario de su oficina: {names}.",
  PLAN_NOTE_KIND_LONGER_WRAP_UP:
    "El plan mantiene el trabajo posterior registrado y omite el coste de uno más largo en: {names}.",

  title: "¿A quién necesitas?",
  subtitle: "Tus chats, simulados con tus turnos",
  subtitleOfWeek: "Tus chats, simulados con los turnos de la semana del {date}",
  goalSentence: "Atender el {share} de los chats en {time}",
  goalField: "Porcentaje de chats",
  secondsField: "Espera máxima, en segundos",
  secondsSign: "s",
  outOfRange: "Escribe un número entero del 1 al {max}.",
  inTheirLanguage: "en el idioma del visitante",
  expect: "Prever chats según",
  lastWeeks: { one: "La última semana", other: "Las últimas {count} semanas" },
  uploaded: "Una previsión propia",
  volume: "Número de chats",
  asBusy: "Igual volumen",
  busier: "{share} más",
  quieter: "{share} menos",
  options: "Horas y opciones",
  limitsHint:
    "Una propuesta mantiene cada turno dentro de las horas locales de su oficina. Los campos vacíos permiten unas horas alrededor de su jornada.",
  earliestStart: "Inicio más temprano",
  latestEnd: "Fin más tardío",
  moveOnly: "Solo mover turnos, sin añadir a nadie",
  history: "Chats registrados que sirven de base",
  calculate: "Calcular",
  calculateAgain: "Volver a calcular",

  welcome: "Descubre qué idiomas faltan, y cuándo",
  welcomeHint:
    "Fija tu meta arriba. Meridian propone turnos para alcanzarla y los prueba con tus reglas de asignación reales. Nada cambia hasta que guardes.",
  noHistory:
    "¿Aún no hay chats, o viene una semana especial? Sube los chats que esperas en cada hora.",
  uploadForecast: "Subir una previsión",
  example: "Descargar una previsión de ejemplo",
  fileFormat:
    "Empieza con encabezados como day,hour,en,de. Las demás líneas son como Mon,09:00,12,5.",
  fileTooLarge:
    "El archivo es demasiado grande. Deja solo una semana, con una línea por hora e idioma.",
  emptyFile: "El archivo está vacío.",
  working: "Calculando a quién necesitas",
  workingHint:
    "Puede tardar uno o dos minutos. Mientras tanto puedes visitar otras páginas del panel.",

  gridTitle: "Hablantes previstos menos necesarios",
  weekday: "Día de la semana",
  hasShortage: "Este día faltan hablantes",
  withChanges: "Tras los cambios",
  lacksMany: "Faltan 2+",
  lacksOne: "Falta 1",
  enough: "Suficientes",
  spare: "De sobra",
  noChats: "Casi sin chats",
  officeDay: "Jornada",
  officeTime: "Hora de {office}",
  cellFacts: "Previstos {scheduled}, necesarios {needed}, chats {chats}",
  changeNumber: "El cambio {number} ayuda aquí",
  wholeWeek: "A tiempo, toda la semana",
  belowGoal: "por debajo de la meta",

  soFar: "La propuesta hasta ahora",
  changes: { one: "{count} cambio", other: "{count} cambios" },
  reaches: { one: "Un cambio alcanza tu meta", other: "{count} cambios alcanzan tu meta" },
  fallsShort: {
    one: "Un cambio no basta para tu meta",
    other: "{count} cambios no bastan para tu meta",
  },
  alreadyMet: "Tus turnos ya alcanzan la meta",
  goalMissed: "Tus turnos no alcanzan la meta",
  outOfReach:
    "Ninguna propuesta la alcanza con tus límites. Permite más horas o más personas, o baja la meta.",
  moveShifts: "Mover a {who} en {office} de {from} a {to}",
  people: { one: "{count} persona", other: "{count} personas" },
  addSpeakers: "Añadir {who} en {office}, {days} {to}",
  speakers: { one: "un hablante de {languages}", other: "{count} hablantes de {languages}" },
  lacks: {
    one: "Falta un hablante de {language}: {hours}",
    other: "Faltan hasta {count} hablantes de {language}: {hours}",
  },
  isTight: "La plantilla de {language} va justa: {hours}",
  staysShort: {
    one: "Sigue faltando un hablante de {language}: {hours}, hora de {office}",
    other: "Siguen faltando hasta {count} hablantes de {language}: {hours}, hora de {office}",
  },
  chatsThen: { one: "(cerca de un chat por semana).", other: "(unos {count} chats por semana)." },
  showInGrid: "Mostrar el cambio {number} en la tabla",
  noExtraHours: "Sin horas extra",
  extraHours: "+{hours} por semana",
  stale: "Estas cifras aún incluyen los cambios desmarcados",
  partial: "Primeras cifras de un plan sin terminar",

  hoursStay: "Las horas programadas siguen en {to} por semana.",
  hoursGrow: "Las horas programadas pasan de {from} a {to} por semana.",
  nothingMoves: "Ningún turno cambia hasta que guardes.",
  updateFigures: "Actualizar las cifras",
  outdated: "Tu pregunta ha cambiado.",
  outdatedHint: "La página aún muestra la respuesta a la anterior.",
  cancelled: "Has cancelado este plan.",
  saved: "Los turnos están guardados.",
  savedHint: "Avisa a las personas cuyo horario ha cambiado.",

  review: "Revisar los cambios",
  toMove: "Turnos que se mueven",
  toMoveHint:
    "El nuevo horario se aplica en cuanto guardes, también hoy, y todas las semanas en adelante.",
  toAdd: "Personas por incorporar",
  toAddHint:
    "Aún no tienen nombre, así que no se guardan aquí. Añádelas en Personas. La predicción cuenta con ellas.",
  openPeople: "Abrir Personas",
  saveShifts: "Guardar los turnos",
  conflict:
    "Alguien ha cambiado a estas personas o sus turnos desde que se hizo la propuesta. No se ha guardado nada.",
  saveAgain: "Otra persona ha guardado al mismo tiempo. Vuelve a guardar.",
  export: "Exportar",
  exportGrid: "Cada hora de la semana, en CSV",
  exportProposal: "Los turnos movidos, para meridian apply",
  exported: "Se exportó {file}",

  fault_heading:
    "El encabezado «{cell}» es desconocido. Usa day, hour, language, chats, queue, time_zone, minutes o el código de un idioma.",
  fault_cells: "Tiene más celdas que encabezados. Pon entre comillas los números con coma.",
  fault_time:
    "Indica un día y una hora, como Mon 09:00 o 2027-11-26 09:00. Los días van en inglés.",
  fault_date:
    "{cell} queda demasiado lejos. Indica fechas de los próximos nueve meses, o días de la semana.",
  fault_zone: "«{cell}» no es una zona horaria. Escríbela como Europe/Madrid.",
  fault_language: "«{cell}» no es el código de un idioma. Escríbelo como es o pt-BR.",
  fault_queue:
    "«{cell}» no es una cola de este plan. Indica el nombre de una cola o deja la celda vacía.",
  fault_number: "«{cell}» no es un número, o es negativo o demasiado grande.",
  fault_grouping:
    "«{cell}» puede tener miles o decimales. Escríbalo como 1200, o con dos decimales.",
  fault_no_queue: "No hay ninguna cola para estos chats. Crea una primero en los ajustes.",
};
