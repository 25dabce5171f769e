export default {
  heading: "保存する前に確認してください:",
  didYouMean: "{meant} の間違いではありませんか？",
  shiftLength: "{name}: {hours} は {length} になります。",
  earlyShift: "{name}: {hours} は深夜の時間帯です。",
  longBreak: "{name}: 休憩 {hours} は {length} になります。",
  emptyWeek: "{name} には時間が設定されていないため、常に営業時間外になります。",
  lacksHoliday:
    "{name} は同じ休日でしたが、{date} がありません。追加しないと、その日は勤務日になります。",
  pastDate: "{name}: {date} は過去の年の日付です。",
  distantDate: "{name}: {date} は何年も先の日付です。",
  swappedDate: "{name}: {date} が休日になっています。前年と同じ {meant} の間違いではありませんか？",
  longClosure: "{name}: {date} からの臨時休業は {length} 続きます。",
  otherZone: "{name} は {zone} の時刻ですが、この時間で働く全員が {other} にいます。",
  longTarget: "{name}: 目標の {length} はライブチャットには長すぎます。単位を確認してください。",
  longWrapUp: "{name}: チャットごとに {length} の後処理は長すぎます。単位を確認してください。",
  deadEnd: "{name} では、誰も話せない言語の訪問者に対応できません。",
  withoutSkill:
    "トピック {name} が優先するスキル「{skill}」を持つ人がいません。メンバーかチームに追加してください。",
  withoutEntrance:
    "トピック {name} はチャットを {queue} に移動できません。ウィジェットかサポート用アドレスでこのキューを許可してください。",
};
