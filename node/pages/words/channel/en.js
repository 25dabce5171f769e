export default {
  waiting: "waiting to be sent",
  sent: "sent",
  delivered: "delivered",
  read: "read",
  notDelivered: "Not delivered",
  written: "written {time}",
  edited: "edited",
  template: "template",
  sticker: "The visitor sent a sticker.",
  location: "The visitor shared a location.",
  contact: "The visitor shared a contact.",
  file: "The visitor sent a file that could not be stored. Ask for a smaller one, or another format.",
  unsupported:
    "The visitor sent something that cannot be shown here. Ask for it as text or as a file.",
  windowEnds: "You can write freely until {time}. After that, only templates can be sent.",
  windowClosed:
    "The visitor last wrote more than 24 hours ago. Until they write again, only templates can be sent.",
  noTemplates: "None is set up. Ask your administrator.",
  sendTemplate: "Send a template",
  onlyTemplates: "Only a template can be sent now.",
};
