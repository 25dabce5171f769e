export default {
  heading: "Revise esto antes de guardar:",
  didYouMean: "¿Quería decir {meant}?",
  shiftLength: "{name}: {hours} dura {length}.",
  earlyShift: "{name}: {hours} es de madrugada.",
  longBreak: "{name}: la pausa {hours} dura {length}.",
  emptyWeek: "{name} no tiene horas, así que nunca abre.",
  lacksHoliday:
    "{name} tenía los mismos festivos, pero le falta el {date}. Añádalo también allí, o ese día se trabajará.",
  pastDate: "{name}: el {date} es de un año pasado.",
  distantDate: "{name}: faltan muchos años para el {date}.",
  swappedDate:
    "{name}: el {date} figura como festivo. ¿Quería decir el {meant}, como el año anterior?",
  longClosure: "{name}: el cierre desde el {date} dura {length}.",
  otherZone: "{name} usa la hora de {zone}, pero todos los que lo siguen están en {other}.",
  longTarget: "{name}: un objetivo de {length} es largo para un chat en directo. Revise la unidad.",
  longWrapUp: "{name}: {length} de trabajo posterior tras cada chat es mucho. Revise la unidad.",
  deadEnd: "{name} nunca atiende a un visitante cuyo idioma nadie habla allí.",
  withoutSkill:
    "El tema {name} prefiere la habilidad «{skill}», que nadie tiene. Asígnela a una persona o a un equipo.",
  withoutEntrance:
    "El tema {name} no puede mover chats a {queue}. Permita esa cola en un widget o en una dirección de soporte.",
};
