export default {
  heading: "تحقّق مما يلي قبل الحفظ:",
  didYouMean: "هل تقصد {meant}؟",
  shiftLength: "{name}: الفترة {hours} مدتها {length}.",
  earlyShift: "{name}: الفترة {hours} تقع ليلًا.",
  longBreak: "{name}: الاستراحة {hours} مدتها {length}.",
  emptyWeek: "لا توجد ساعات في {name}، لذا لن يُفتح أبدًا.",
  lacksHoliday:
    "كانت لدى {name} العطلات نفسها، لكن ينقصه {date}. أضفه هناك أيضًا، وإلا فسيكون يوم عمل.",
  pastDate: "{name}: التاريخ {date} يقع في سنة ماضية.",
  distantDate: "{name}: التاريخ {date} يقع بعد سنوات كثيرة.",
  swappedDate: "{name}: التاريخ {date} مسجّل كعطلة. هل تقصد {meant} كما في السنة السابقة؟",
  longClosure: "{name}: الإغلاق الذي يبدأ في {date} مدته {length}.",
  otherZone: "يستخدم {name} توقيت {zone}، لكن كل من يعمل وفقه موجود في {other}.",
  longTarget: "{name}: هدف مدته {length} طويل على محادثة مباشرة. تحقّق من الوحدة.",
  longWrapUp: "{name}: مدة إنهاء قدرها {length} بعد كل محادثة طويلة. تحقّق من الوحدة.",
  deadEnd: "لن تخدم {name} أبدًا زائرًا لا يتحدث أحد فيها لغته.",
  withoutSkill: "يفضّل الموضوع {name} المهارة «{skill}» التي لا يملكها أحد. أضفها إلى شخص أو فريق.",
  withoutEntrance:
    "لا يستطيع الموضوع {name} نقل المحادثات إلى {queue}. اسمح بقائمة الانتظار هذه لأداة محادثة أو لعنوان دعم.",
};
