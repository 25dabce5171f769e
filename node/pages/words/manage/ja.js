export default {
  // Filters
  from: "開始日",
  to: "終了日",
  agent: "担当者",
  rating: "評価",
  outcome: "結果",
  tag: "タグ",
  contactHint: "メールまたはID",
  source: "検索対象",
  everywhere: "すべて",
  TEXT_SOURCE_MESSAGES: "メッセージ",
  TEXT_SOURCE_NOTES: "メモ",
  TEXT_SOURCE_COMMENT: "評価のコメント",
  TEXT_SOURCE_CONTACT: "顧客情報",
  TEXT_SOURCE_TAGS: "タグ",
  stillOpen: "未終了",
  CLOSE_REASON_ANSWERED: "応答済み",
  CLOSE_REASON_ABANDONED: "放棄",
  CLOSE_REASON_UNANSWERED: "期限切れ",
  CLOSE_REASON_DISMISSED: "応答せず終了",
  clear: "条件をクリア",
  removeFilter: "条件「{name}」を解除",
  invalid_from: "終了日以前の日を選んでください。レポートは最長400日です。",
  invalid_to: "開始日以降の日を選んでください。レポートは最長400日です。",
  invalid_zone: "このタイムゾーンは使えません。別のものを選んでください。",
  invalid_q: "文字または数字を含む16語以内で入力し、引用符は閉じてください。",
  invalid_contact: "メールアドレスか顧客 ID を入力してください。名前は検索欄で探せます。",
  invalid_tag: "短いタグを1つ入力してください。",

  // Notices
  loading: "読み込み中…",
  example: "サンプルデータ：{time} より前のチャットは架空のものです。",
  rebuilding: "サーバーが履歴を再構築しています（{percent} 完了）。",
  hitsMissing: "一部のチャットが表示されない場合があります。",

  // Results
  shown: "チャット：{count}件",
  shownOfMore: "チャット：{count}件（続きあり）",
  fromReport: "レポートから：{name}",
  onlyOnce: "各チャットは1回だけ表示されます。",
  noHits: "チャットが見つかりません",
  noHitsHint: "キーワードや条件を減らしてください。",
  ratingOf: "評価：5段階中{rating}",

  // The transcript
};
