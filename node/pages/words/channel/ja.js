export default {
  waiting: "送信待ち",
  sent: "送信済み",
  delivered: "配信済み",
  read: "既読",
  notDelivered: "配信されませんでした",
  written: "作成: {time}",
  edited: "編集済み",
  template: "テンプレート",
  sticker: "お客様がスタンプを送信しました。",
  location: "お客様が位置情報を共有しました。",
  contact: "お客様が連絡先を共有しました。",
  file: "お客様のファイルを保存できませんでした。小さいファイルか別の形式を依頼してください。",
  unsupported:
    "ここでは表示できない内容が届きました。テキストかファイルでの送信を依頼してください。",
  windowEnds: "{time} まで自由に返信できます。その後はテンプレートのみ送信できます。",
  windowClosed:
    "お客様の最後のメッセージから24時間が過ぎました。次のメッセージが届くまで、テンプレートのみ送信できます。",
  noTemplates: "テンプレートが未設定です。管理者に問い合わせてください。",
  sendTemplate: "テンプレートを送信",
  onlyTemplates: "現在はテンプレートのみ送信できます。",
};
