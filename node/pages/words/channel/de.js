export default {
  waiting: "wartet auf Versand",
  sent: "gesendet",
  delivered: "zugestellt",
  read: "gelesen",
  notDelivered: "Nicht zugestellt",
  written: "geschrieben {time}",
  edited: "bearbeitet",
  template: "Vorlage",
  sticker: "Der Kunde hat einen Sticker gesendet.",
  location: "Der Kunde hat einen Standort geteilt.",
  contact: "Der Kunde hat einen Kontakt geteilt.",
  file: "Die Datei des Gasts konnte nicht gespeichert werden. Bitten Sie um eine kleinere oder ein anderes Format.",
  unsupported:
    "Der Kunde hat etwas gesendet, das hier nicht angezeigt werden kann. Bitten Sie um Text oder eine Datei.",
  windowEnds: "Sie können bis {time} frei schreiben. Danach sind nur Vorlagen möglich.",
  windowClosed:
    "Der Kunde hat zuletzt vor über 24 Stunden geschrieben. Bis zur nächsten Nachricht sind nur Vorlagen möglich.",
  noTemplates: "Es ist keine eingerichtet. Fragen Sie Ihre Administration.",
  sendTemplate: "Vorlage senden",
  onlyTemplates: "Jetzt ist nur eine Vorlage möglich.",
};
