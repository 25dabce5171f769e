export default {
  // Filters
  from: "من",
  to: "إلى",
  agent: "الموظف",
  rating: "التقييم",
  outcome: "النتيجة",
  tag: "الوسم",
  contactHint: "البريد أو المعرّف",
  source: "البحث في",
  everywhere: "الكل",
  TEXT_SOURCE_MESSAGES: "الرسائل",
  TEXT_SOURCE_NOTES: "الملاحظات",
  TEXT_SOURCE_COMMENT: "تعليق التقييم",
  TEXT_SOURCE_CONTACT: "بيانات العميل",
  TEXT_SOURCE_TAGS: "الوسوم",
  stillOpen: "ما زالت مفتوحة",
  CLOSE_REASON_ANSWERED: "تم الرد",
  CLOSE_REASON_ABANDONED: "متروكة",
  CLOSE_REASON_UNANSWERED: "منتهية المهلة",
  CLOSE_REASON_DISMISSED: "أُغلقت دون رد",
  clear: "مسح عوامل التصفية",
  removeFilter: "إزالة عامل التصفية {name}",
  invalid_from: "اختر يوم بداية لا يتجاوز يوم النهاية. أقصى مدة للتقرير 400 يوم.",
  invalid_to: "اختر يوم نهاية لا يسبق يوم البداية. أقصى مدة للتقرير 400 يوم.",
  invalid_zone: "لا يعرف الخادم هذه المنطقة الزمنية. اختر غيرها.",
  invalid_q: "أدخل حتى 16 كلمة من حروف أو أرقام، وأغلق كل علامة اقتباس.",
  invalid_contact: "أدخل عنوان بريد أو معرّف عميل. استخدم حقل البحث للأسماء.",
  invalid_tag: "أدخل وسمًا قصيرًا واحدًا.",

  // Notices
  loading: "جارٍ التحميل …",
  example: "بيانات تجريبية: المحادثات قبل {time} غير حقيقية.",
  rebuilding: "يعيد الخادم بناء سجله: اكتمل {percent}.",
  hitsMissing: "قد تغيب بعض المحادثات.",

  // Results
  shown: "المحادثات: {count}",
  shownOfMore: "المحادثات: {count}، وهناك أقدم منها",
  fromReport: "من التقرير: {name}",
  onlyOnce: "تظهر كل محادثة مرة واحدة.",
  noHits: "لم يُعثر على محادثات",
  noHitsHint: "جرّب كلمات أو عوامل تصفية أقل. يطابق البحث بدايات الكلمات.",
  ratingOf: "التقييم {rating} من 5",

  // The transcript
};
