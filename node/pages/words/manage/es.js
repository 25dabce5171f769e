export default {
  // Filters
  from: "Desde",
  to: "Hasta",
  agent: "Agente",
  rating: "Valoración",
  outcome: "Resultado",
  tag: "Etiqueta",
  contactHint: "Correo o id",
  source: "Buscar en",
  everywhere: "Todo",
  TEXT_SOURCE_MESSAGES: "Mensajes",
  TEXT_SOURCE_NOTES: "Notas",
  TEXT_SOURCE_COMMENT: "Comentario de la valoración",
  TEXT_SOURCE_CONTACT: "Datos del cliente",
  TEXT_SOURCE_TAGS: "Etiquetas",
  stillOpen: "Sigue abierto",
  CLOSE_REASON_ANSWERED: "Atendido",
  CLOSE_REASON_ABANDONED: "Abandonado",
  CLOSE_REASON_UNANSWERED: "Caducado",
  CLOSE_REASON_DISMISSED: "Descartado",
  clear: "Borrar filtros",
  removeFilter: "Quitar el filtro {name}",
  invalid_from:
    "El primer día no puede ser posterior al último. Un informe abarca 400 días como máximo.",
  invalid_to:
    "El último día no puede ser anterior al primero. Un informe abarca 400 días como máximo.",
  invalid_zone: "El servidor no conoce esta zona horaria. Elige otra.",
  invalid_q: "Escribe hasta 16 palabras con letras o cifras y cierra todas las comillas.",
  invalid_contact:
    "Escribe un correo o un id de cliente. Para un nombre, usa el campo de búsqueda.",
  invalid_tag: "Escribe una etiqueta corta.",

  // Notices
  loading: "Cargando …",
  example: "Datos de ejemplo: los chats anteriores a {time} son ficticios.",
  rebuilding: "El servidor está reconstruyendo su historial: {percent} completado.",
  hitsMissing: "Pueden faltar algunos chats.",

  // Results
  shown: "Chats: {count}",
  shownOfMore: "Chats: {count} y otros anteriores",
  fromReport: "Del informe: {name}",
  onlyOnce: "Cada chat aparece una vez.",
  noHits: "No se encontraron chats",
  noHitsHint: "Prueba con menos palabras o filtros. Se busca el comienzo de las palabras.",
  ratingOf: "Valoración: {rating} de 5",

  // The transcript
};
