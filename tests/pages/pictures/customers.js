// Makes up the ordinary chats of Acme's day. Every run draws the same ones.

/** Visitors' time zones, first names and last names, and a question with its answer, by language. */
const PEOPLE = {
  en: {
    zones: ["America/Los_Angeles", "Africa/Nairobi", "America/Chicago", "Asia/Kolkata"],
    names: ["Emma Liam Nora Owen Ruth Sam Tara", "Baker Chen Evans Gill Moss"],
    talk: ["Where is my order?", "It left our warehouse today, and arrives on Thursday."],
  },
  de: {
    zones: ["Europe/Berlin", "Europe/Vienna"],
    names: ["Anja Felix Katrin Moritz", "Berger Huber Lang"],
    talk: ["Kann ich die Lieferadresse noch ändern?", "Ja, gern. Wie lautet die neue Adresse?"],
  },
  pt: {
    zones: ["America/Sao_Paulo", "Africa/Luanda"],
    names: ["Beatriz Davi Luana Pedro", "Alves Lima Pinto"],
    talk: ["A lâmpada está incluída?", "Sim, vem com uma lâmpada LED."],
  },
  es: {
    zones: ["America/Mexico_City", "America/Lima", "America/Argentina/Buenos_Aires"],
    names: ["Diego Lucía Pablo Valeria", "Cruz Ortiz Rojas"],
    talk: ["¿Puedo devolver la lámpara?", "Claro, tiene 30 días para devolverla."],
  },
  fr: {
    zones: ["Africa/Dakar", "America/Toronto"],
    names: ["Chloé Hugo Manon Yanis", "Diallo Morel Roy"],
    talk: ["Livrez-vous le samedi ?", "Oui, jusqu’à 13 heures."],
  },
  ja: {
    zones: ["Asia/Tokyo"],
    names: ["Aoi Ren Sakura Sota", "Abe Kato Ono"],
    talk: ["配送はいつになりますか？", "木曜日にお届けします。"],
  },
};

let drawn = 0;

/** Returns a customer who speaks one of an agent's languages, with a queue of that agent. */
export function drawCustomer({ languages, queues }) {
  const turn = drawn++;
  const pick = (list, step = 1) => list[Math.floor(turn / step) % list.length];
  const language = pick(languages.map(({ language }) => language).filter((tag) => tag in PEOPLE));
  const { zones, names, talk } = PEOPLE[language];
  const name = names.map((list) => pick(list.split(" "))).join(" ");
  const fields = { queueId: pick(queues, 3), languages: [language], timeZone: pick(zones, 2) };
  return {
    question: talk[0],
    answer: talk[1],
    rating: pick([5, 5, 4, 5, 5, 5, 4, 5, 5, 3, 5, 5, 5]),
    fields: { ...fields, contactDetails: { name } },
  };
}
