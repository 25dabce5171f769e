export default {
  // A running plan
  replaying: "Replaying the week …",
  waiting: "Waiting for a colleague's plan …",
  shortHistory: "Too few chats are recorded: {number}. A prediction needs {minimum}.",
  invalidLine: "Line {line} of the file cannot be read.",
  PLAN_PROBLEM_KIND_NO_WORK:
    "Nobody has finished a chat in these days, so there is nothing to replay.",
  PLAN_PROBLEM_KIND_INTERRUPTED: "The connection broke, and that ended the plan.",
  PLAN_PROBLEM_KIND_REPLACED: "You have started another plan, and that ended this one.",
  PLAN_PROBLEM_KIND_TOO_LARGE:
    "This plan is too large for the server. Try fewer weeks or fewer chats.",

  // The figures
  wouldBring: "What the changes would bring",
  expected: "What to expect",
  goal: "Goal {share}",
  before: "Before",
  after: "After",
  asScheduled: "As scheduled",
  answeredIn: "Answered in {time}",
  answeredInTime: "Answered in time",
  inOwnLanguage: "{answered} in their language",
  inAnyLanguage: "{answered} in any language",
  translated: "In time by machine translation",
  giveUp: "Visitors who give up",
  doubt:
    "The ranges in brackets hold in 9 weeks of 10, if visitors and staff behave as expected. A real week can differ more.",
  noClearChange: "No clear change for {languages}.",
  mismatch: "The replay differs too much from your recorded chats, so it predicts nothing.",
  PLAN_NOTE_KIND_ASSUMED_WORK:
    "Few chats are recorded, so this assumes that a chat takes {length} and that visitors wait about {patience}.",
  PLAN_NOTE_KIND_THIN_HISTORY:
    "The record is thin (chats: {chats}, in {days}), so the figures are rough.",
  PLAN_NOTE_KIND_VOLUMES:
    "Chats in your file: {chats} a week. Its times count as {timeZone}, and hours that it omits have no chats.",
  PLAN_NOTE_KIND_OMITTED_DATES: "Dates outside the replayed days do not count: {dates}.",
  PLAN_NOTE_KIND_UNLIKE_HISTORY:
    "You answered {recorded} in time, but the coming week shows {predicted} without any change. A holiday or new shifts can cause that.",
  PLAN_NOTE_KIND_NO_SHIFTS: "People without shifts count as working their office’s hours: {names}.",
  PLAN_NOTE_KIND_LONGER_WRAP_UP:
    "The plan keeps the recorded wrap-ups, so it omits the cost of longer ones in: {names}.",

  // The question
  title: "Whom do you need?",
  subtitle: "Your chats, replayed against your shifts",
  subtitleOfWeek: "Your chats, replayed against the shifts of the week from {date}",
  goalSentence: "Answer {share} of chats in {time}",
  goalField: "Share of chats, in percent",
  secondsField: "Longest wait, in seconds",
  secondsSign: "s",
  outOfRange: "Enter a whole number from 1 to {max}.",
  inTheirLanguage: "in the visitor’s language",
  expect: "Expect chats as in",
  lastWeeks: { one: "The last week", other: "The last {count} weeks" },
  uploaded: "An uploaded forecast",
  volume: "Number of chats",
  asBusy: "Just as busy",
  busier: "{share} busier",
  quieter: "{share} quieter",
  options: "Hours and options",
  limitsHint:
    "A proposal keeps each shift within the local hours of its office. Empty fields allow a few hours around the office’s day.",
  earliestStart: "Earliest start",
  latestEnd: "Latest end",
  moveOnly: "Only move shifts, and add nobody",
  history: "Recorded chats to learn from",
  calculate: "Calculate",
  calculateAgain: "Calculate again",

  // Before there is an answer
  welcome: "See which languages lack speakers, and when",
  welcomeHint:
    "Set your goal above. Meridian proposes shifts that reach it, and tries them on your real routing rules. Nothing changes until you save.",
  noHistory:
    "No chats yet, or a special week ahead? Upload the chats that you expect in each hour.",
  uploadForecast: "Upload a forecast",
  example: "Download an example forecast",
  fileFormat:
    "Begin with headings such as day,hour,en,de. Each further line is like Mon,09:00,12,5.",
  fileTooLarge:
    "The file is too large. Keep only one week, with one line for each hour and language.",
  emptyFile: "The file is empty.",
  working: "Working out whom you need",
  workingHint: "This can take a minute or two. You can visit other pages of the desk meanwhile.",

  // The grid
  gridTitle: "Speakers scheduled minus needed",
  weekday: "Weekday",
  hasShortage: "Speakers are missing on this day",
  withChanges: "After the changes",
  lacksMany: "Short by 2+",
  lacksOne: "Short by 1",
  enough: "Enough",
  spare: "To spare",
  noChats: "Few chats",
  officeDay: "Office day",
  officeTime: "{office} time",
  cellFacts: "Scheduled {scheduled}, needed {needed}, chats {chats}",
  changeNumber: "Change {number} helps here",
  wholeWeek: "In time, all week",
  belowGoal: "below the goal",

  // The proposal
  soFar: "The proposal so far",
  changes: { one: "{count} change", other: "{count} changes" },
  reaches: { one: "One change reaches your goal", other: "{count} changes reach your goal" },
  fallsShort: {
    one: "One change is not enough for your goal",
    other: "{count} changes are not enough for your goal",
  },
  alreadyMet: "Your shifts already reach the goal",
  goalMissed: "Your shifts miss the goal",
  outOfReach:
    "No proposal within your limits reaches it. Allow longer office hours or more people, or lower the goal.",
  moveShifts: "Move {who} in {office} from {from} to {to}",
  people: { one: "{count} person", other: "{count} people" },
  addSpeakers: "Add {who} in {office}, {days} {to}",
  speakers: { one: "a speaker of {languages}", other: "{count} speakers of {languages}" },
  lacks: {
    one: "{language} lacks a speaker on {hours}",
    other: "{language} lacks up to {count} speakers on {hours}",
  },
  isTight: "{language} has nobody to spare on {hours}",
  staysShort: {
    one: "{language} still lacks a speaker on {hours}, {office} time",
    other: "{language} still lacks up to {count} speakers on {hours}, {office} time",
  },
  chatsThen: { one: "(about one chat a week).", other: "(about {count} chats a week)." },
  showInGrid: "Show change {number} in the table",
  noExtraHours: "No extra hours",
  extraHours: "+{hours} a week",
  stale: "These figures still include the unticked changes",
  partial: "First figures, from an unfinished plan",

  // The bottom bar
  hoursStay: "Scheduled hours stay at {to} a week.",
  hoursGrow: "Scheduled hours go from {from} to {to} a week.",
  nothingMoves: "No shift moves until you save.",
  updateFigures: "Update the figures",
  outdated: "Your question has changed.",
  outdatedHint: "The page still shows the answer to the earlier one.",
  cancelled: "You have cancelled this plan.",
  saved: "The shifts are saved.",
  savedHint: "Tell the people whose hours have moved.",

  // Review and export
  review: "Review changes",
  toMove: "Shifts that move",
  toMoveHint: "The new hours apply as soon as you save, also today, and in every week from now on.",
  toAdd: "People to find",
  toAddHint:
    "These have no names yet, so they are not saved here. Add them under People. The predicted figures count on them.",
  openPeople: "Open People",
  saveShifts: "Save the shifts",
  conflict:
    "Somebody has changed these people or their shifts since this proposal was made. Nothing is saved.",
  saveAgain: "Somebody else saved at the same moment. Save again.",
  export: "Export",
  exportGrid: "Every hour of the week, as CSV",
  exportProposal: "The moved shifts, for meridian apply",
  exported: "Exported {file}",

  // The faults of an uploaded forecast
  fault_heading:
    "The heading “{cell}” is unknown. Use day, hour, language, chats, queue, time_zone, minutes, or a language’s code.",
  fault_cells: "It has more cells than headings. Put numbers with a comma in quotes.",
  fault_time: "Give a day and an hour, such as Mon 09:00 or 2027-11-26 09:00.",
  fault_date: "{cell} is too far ahead. Give dates of the next nine months, or weekdays.",
  fault_zone: "“{cell}” is not a time zone. Write it like Europe/Berlin.",
  fault_language: "“{cell}” is not the code of a language. Write it like de or pt-BR.",
  fault_queue:
    "“{cell}” is not a queue of this plan. Give a queue’s name, or leave the cell empty.",
  fault_number: "“{cell}” is not a number, or it is negative or too large.",
  fault_grouping:
    "“{cell}” may have thousands or decimals. Write it like 1200, or with two decimals.",
  fault_no_queue: "There is no queue for these chats. Create one in Settings first.",
};
