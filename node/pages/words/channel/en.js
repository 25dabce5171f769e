export default {
  waiting: "waiting to be sent",
  sent: "sent",
  delivered: "delivered",
  read: "read",
  notDelivered: "Not delivered",
  written: "written {time}",
  edited: "edited",
  template: "template",
  sticker: "The customer sent a sticker.",
  location: "The customer shared a location.",
  contact: "The customer shared a contact.",
  file: "The customer sent a file that could not be stored. Ask for a smaller one, or another format.",
  unsupported:
    "The customer sent something that cannot be shown here. Ask for it as text or as a file.",
  windowEnds: "You can write freely until {time}. After that, only templates can be sent.",
  windowClosed:
    "The customer last wrote more than 24 hours ago. Until they write again, only templates can be sent.",
  noTemplates: "None is set up. Ask your administrator.",
  sendTemplate: "Send a template",
  onlyTemplates: "Only a template can be sent now.",
};
