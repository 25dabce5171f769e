// Upgrades three nodes of the last release by the runbook, in the middle of a working day. The
// pages, the gRPC clients and a helpdesk's backend are those of that release, and nobody restarts
// them. The nodes switch at a barrier, or one at a time if both builds have equal rules.
// It also tries the ways back: it cancels an upgrade, and restores an earlier backup.
// Run it with `make test-release ARGS=last-release`.
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { BINARIES } from "../harness/cluster.js";
import { MailServer } from "../harness/mail.js";
import { Office, planShift } from "../harness/office.js";
import { Visitor } from "../harness/shop.js";
import { onTestEnd, test } from "../harness/test.js";
import { eventually } from "../harness/wait.js";
import { Backend } from "./backend.js";
import {
  bringBack,
  checkData,
  describeBuild,
  download,
  measurePause,
  restart,
  restore,
  switchNodes,
} from "./builds.js";
import { Chat, expectedErrors, formatSeconds } from "./chat.js";
import { Regions } from "./regions.js";

const INVOICE = "Two charges";
const JAPANESE = "注文した商品がまだ届きません。確認していただけますか。";
const LASTING_FIELDS = [
  "phase",
  "status",
  "closeReason",
  "agentId",
  "answeredBy",
  "arrivedAt",
  "dueAt",
  "customerWait",
  "hold",
];
const MINUTE_MS = 60_000;
const NOTES = ["This looks like fraud", "The bank agrees"];

const last = await describeBuild("last", resolve(process.env.MERIDIAN_OLD_BIN));
const next = await describeBuild("next", BINARIES);
const hasOtherRules = last.rules !== next.rules;
assert.ok(!process.env.MERIDIAN_PAGES_DIR, "each build must serve its own pages");

/** build.sh keeps the sources of a release beside its programs. */
const LAST_SOURCES = resolve(last.binaries, "../sources");

const regions = new Regions();
const mail = new MailServer();
const office = new Office({
  ...regions.clusterOptions,
  binaries: last.binaries,
  // `upgrades.js` judges the length of the pause, so this test may run on a busy machine.
  tuned: true,
  flags: (origin, node) => [
    ...regions.clusterOptions.flags(origin, node),
    ...mail.listFlags(origin),
    "--email-reply-to=help@acme.example",
    "--attachments=attachments",
    // Archive runs must happen on both builds, because they move old records into new formats.
    "--archive-interval-ms=10000",
  ],
});

const report = (line) => console.log(`== ${line}`);
const runJson = async (...words) => JSON.parse(await office.cluster.run(...words, "-o=json"));

async function readChat(chatId) {
  return (await office.cluster.call("SupervisorService/ExplainChat", { chatId })).chat;
}

async function listEntries(method, chatId, node) {
  const request = { chatId, staff: {}, pageSize: 200 };
  return (await office.cluster.call(`ConversationService/${method}`, request, node)).entries ?? [];
}

async function listTexts(method, chatId, node) {
  return (await listEntries(method, chatId, node)).flatMap(({ text }) => text ?? []);
}

/** Returns the addresses of the nodes' forwarders, whose ports outlast a restart. */
function listEndpoints() {
  return office.cluster.nodes.map(({ network }) => `https://127.0.0.1:${network.port}`).join();
}

/** Runs a command until the test ends. */
function startClient(...words) {
  const client = office.cluster.spawn(...words, `--endpoint=${listEndpoints()}`);
  onTestEnd(() => client.kill("SIGKILL"));
  return client;
}

/** Returns the address of a page's scripts, which changes with the pages. */
function findAssets(frame) {
  return frame.evaluate(() => document.querySelector("script[type=module][src]").src);
}

/** Mei closes a chat, makes one pending, snoozes one, and drafts a note in a fourth. */
async function startMeisDay() {
  const [agentId] = await office.hire("orders", ["Mei"]);
  const desk = await office.startWork(agentId, { expectedErrors });
  async function answer(question) {
    const chat = await office.addChat(question);
    await desk.accept(question);
    await desk.say("Let me see");
    await chat.waitForThread([question, "Let me see"]);
    return chat;
  }
  const waitForPhase = (chat, phase) =>
    eventually(async () => assert.equal((await chat.read()).phase, phase));

  const closed = await answer("Is there a voucher?");
  await desk.act("Close");
  await desk.submit();
  await waitForPhase(closed, "CHAT_PHASE_CLOSED");

  const pending = await answer("Where is my order?");
  await desk.click("Wait");
  await waitForPhase(pending, "CHAT_PHASE_PENDING");

  const snoozed = await answer("Is the lamp back in stock?");
  await desk.click("Remind me");
  await desk.pick("In 4 hours");
  await waitForPhase(snoozed, "CHAT_PHASE_PENDING");

  const noted = await answer("Please refund my order");
  await desk.chooseMode("Note");
  await desk.field.fill(NOTES[0]);
  return { agentId, desk, closed, pending, snoozed, noted };
}

function receiveEmail(from, queue, subject, rest) {
  const head = [`From: ${from}`, `To: ${queue}@acme.example`, `Subject: ${subject}`];
  const lines = [...head, `Message-ID: <${from}>`, ...rest];
  return office.cluster.runWithInput(lines.join("\r\n"), "email", "receive");
}

/** Delivers an email with a file to Ana's queue. It waits, because she has not begun her day. */
async function addWaitingMail() {
  const addresses = ["billing", "orders"].map((queue) => ({
    address: `${queue}@acme.example`,
    queue,
  }));
  const workspace = { email_unread_after: "1s", support_addresses: addresses };
  const [agentId] = await office.hire("billing", ["Ana"], { workspace });
  await receiveEmail("ola@example.com", "billing", "My invoice", [
    ...["Content-Type: multipart/mixed; boundary=part", "", "--part", "", "I paid twice."],
    ...["--part", "Content-Disposition: attachment; filename=invoice.txt", "", INVOICE, "--part--"],
  ]);

  const [{ chatId }] = await office.listChats();
  return { agentId, chatId, workspace };
}

/** Delivers a mail that is held for Yui, whose shift has yet to begin, and one that is spam. */
async function addHeldMail(workspace) {
  const { agent, schedules } = planShift("tokyo", 2, 10);
  const each = [{}, { ...agent, languages: [{ language: "ja", level: "native" }] }];
  const [, agentId] = await office.hire("billing", ["Ana", "Yui"], { workspace, each, schedules });

  const text = ["Content-Type: text/plain; charset=utf-8", "", JAPANESE];
  await receiveEmail("aki@example.com", "billing", "AC-4472", text);
  await receiveEmail("liv@example.com", "billing", "Free lamp?", [
    "X-Spam-Flag: YES",
    "",
    "Is it?",
  ]);

  const { chatId } = (await office.listChats()).find(({ topic }) => topic.includes("AC-4472"));
  assert.equal((await readChat(chatId)).hold.language, "ja");
  return { agentId, chatId };
}

/** Mei promises an answer in a few minutes, so that it falls due after the upgrade. */
async function makePromise({ desk }) {
  const chat = await office.addChat("Has my parcel left?", { queueId: "orders" });
  await desk.accept("Has my parcel left?");
  await desk.say("I will ask");
  await chat.waitForThread(["Has my parcel left?", "I will ask"]);

  const localTime = await desk.page.evaluate(
    (at) => new Date(at).toLocaleString("sv").slice(0, 16).replace(" ", "T"),
    Date.now() + 4 * MINUTE_MS,
  );
  await desk.click("Remind me");
  await desk.pick("Choose a time");
  await desk.dialog.getByLabel("Until").fill(localTime);
  await desk.submit();
  return chat;
}

/** Waits until the promise rings at Mei's old desk, and keeps it. Returns how late it rang. */
async function keepPromise({ desk }, chat, dueAt) {
  await sleep(Date.parse(dueAt) - Date.now());
  await desk.offer.filter({ hasText: "Has my parcel left?" }).waitFor();
  const lateMs = Date.now() - Date.parse(dueAt);

  await desk.accept("Has my parcel left?");
  await desk.say("It has left");
  await chat.waitForThread(["Has my parcel left?", "I will ask", "It has left"]);
  return lateMs;
}

/** Ana answers the waiting mail and the one that was no spam. Yui comes early for hers. */
async function answerMail(waiting, held) {
  const ana = await office.startWork(waiting.agentId, { expectedErrors });
  await ana.takeMail("My invoice");
  await ana.say("We will refund it.");
  await mail.waitForEmail("ola@example.com", /refund/);

  await ana.showList("Unassigned");
  await ana.waitForText("1 in spam");
  await ana.click("Review");
  await ana.click("Not spam");
  await ana.press("Escape");
  await ana.takeMail("Free lamp?");

  await office.cluster.apply({ schedules: planShift("tokyo", -1, 10).schedules });
  const yui = await office.startWork(held.agentId, { expectedErrors });
  await yui.click("Next email");
  await yui.waitForText(JAPANESE, yui.page.getByRole("log"));
  await yui.say("It ships today.");
  await mail.waitForEmail("aki@example.com", /ships/);
}

/** Starts two gRPC clients: an agent that accepts a chat, and a reader of that chat. */
async function startClients() {
  const [agentId] = await office.hire("calls", ["Kenji"]);
  const agent = startClient("agents", "work", `--agent=${agentId}`, "--talk=1h", "--grace=5m");
  const chat = await office.addChat("Before the upgrade");
  const reader = startClient("chats", "watch", chat.chatId);

  await eventually(async () => assert.equal((await chat.read()).phase, "CHAT_PHASE_ACTIVE"));
  await eventually(() => assert.match(reader.output, /Before the upgrade/));
  return { agentId, agent, chat, reader };
}

/** Returns the facts of a chat that an upgrade must not change. */
async function describeChat(chatId) {
  const chat = await readChat(chatId);
  const texts = await listTexts("ListMessages", chatId);
  return { ...Object.fromEntries(LASTING_FIELDS.map((name) => [name, chat[name]])), texts };
}

/** Returns the figures of Mei's queue, once the store has the four chats that she put away. */
function fetchFigures() {
  return eventually(async () => {
    const { totals } = await runJson("report", "--queue=orders");
    assert.deepEqual([totals.answered, totals.handled], [5, 4]);
    return totals;
  });
}

/** Commits the barrier if one is needed, starts one node on the new build, and goes back. */
async function cancelUpgrade(cluster) {
  const node = cluster.nodes.find(({ id }) => id === 2);
  await cluster.run("cluster", "upgrade", `--rules=${next.rules}`, "--yes");
  await restart(cluster, node, next);

  await checkData(cluster, last);
  await restart(cluster, node, last);
  await cluster.run("cluster", "upgrade", `--rules=${last.rules}`, "--yes");
  await cluster.run("wait", "cluster", "--for", "healthy");
}

/** Switches two nodes at the barrier. The third is down meanwhile, and then rebuilds itself. */
async function upgradeTogether(cluster, live) {
  const late = cluster.nodes.find(({ id }) => id === 3);
  await cluster.kill(late);
  await live.exchange();
  const pauseMs = await measurePause(live, switchNodes(cluster, next));
  report(`the upgrade, without node 3: a pause of ${formatSeconds(pauseMs)}`);

  await bringBack(cluster, late, next);
  await cluster.run("wait", "cluster", "--for", "healthy");
  report("node 3 has rebuilt itself");
}

/** Restarts one node at a time, so that both builds serve together. */
async function restartInTurn(cluster, build) {
  for (const node of [...cluster.nodes]) {
    await restart(cluster, node, build);
    await cluster.run("wait", "cluster", "--for", "healthy");
  }
}

async function upgradeInTurn(cluster, live) {
  await checkData(cluster, next);
  const pauseMs = await measurePause(live, restartInTurn(cluster, next));
  report(`the upgrade, one node at a time: a pause of ${formatSeconds(pauseMs)}`);
}

/** Gives the cluster back to the last release, unless other rules have stored something new. */
async function tryRollback(cluster, live) {
  try {
    await checkData(cluster, last);
  } catch (error) {
    assert.ok(hasOtherRules, error);
    assert.match(error.message, /holds data of a newer build/);
    return report("the last release refuses the new data");
  }

  await (hasOtherRules ? switchNodes : restartInTurn)(cluster, last);
  await live.exchange();
  await live.check();
  report("the last release takes the cluster back, with every message");
}

async function checkClients({ agentId, agent, chat, reader }) {
  await chat.say("After the upgrade");
  await eventually(() => assert.match(reader.output, /After the upgrade/));
  assert.deepEqual(reader.output.match(/\w+(?= the upgrade)/g), ["Before", "After"]);
  assert.equal((await chat.read()).agentId, agentId);

  const another = await office.addChat("Anybody there?", { queueId: "calls" });
  await eventually(async () => assert.equal((await another.read()).phase, "CHAT_PHASE_ACTIVE"));
  assert.deepEqual([agent.exitCode, reader.exitCode], [null, null]);
}

/** Takes up the pending and the snoozed chat at the old desk, and answers a new mail there. */
async function continueMeisDay({ desk, pending, snoozed }) {
  await pending.say("It is AC-4471");
  await desk.accept("Where is my order?");

  await desk.click(/back in stock\? Snoozed/);
  await desk.waitForThread(["Is the lamp back in stock?", "Let me see"]);
  await desk.say("It is back");
  await snoozed.waitForThread(["Is the lamp back in stock?", "Let me see", "It is back"]);

  await receiveEmail("pia@example.com", "orders", "Broken lamp", ["", "It is in pieces."]);
  await desk.takeMail("Broken lamp");
  await desk.say("We will replace it.");
  await mail.waitForEmail("pia@example.com", /replace/);
}

/** Sends the drafted note from the old desk, and carries a second one over to the new desk. */
async function checkNotes({ agentId, desk, noted }) {
  async function sendDraft(notes) {
    await eventually(async () => assert.equal(await desk.field.inputValue(), notes.at(-1)));
    await desk.field.press("Enter");
    await eventually(async () =>
      assert.deepEqual(await listTexts("ListNotes", noted.chatId), notes),
    );
  }

  await desk.openAddress(`inbox?chat=${noted.chatId}`);
  await sendDraft(NOTES.slice(0, 1));

  await desk.field.fill(NOTES[1]);
  await desk.page.reload();
  const fresh = await office.signIn(agentId, { expectedErrors });
  assert.equal(await findAssets(desk.page), await findAssets(fresh.page));
  await fresh.page.close();
  await sendDraft(NOTES);
  await noted.waitForThread(["Please refund my order", "Let me see"]);
}

/** Checks that a backup holds the waiting mail and its file. */
async function checkBackup(cluster, backup, build, chatId) {
  const node = await restore(cluster, backup, build);
  const entries = await listEntries("ListMessages", chatId, node);
  const { number } = entries.find((entry) => entry.attachment);
  assert.equal(await download(cluster, node, chatId, number), INVOICE);
  await cluster.kill(node);
}

test("a working day goes on while the last release is upgraded", async () => {
  const { cluster } = office;
  const mei = await startMeisDay();
  const clients = await startClients();
  const email = await addWaitingMail();
  const held = await addHeldMail(email.workspace);
  const backend = await Backend.start(cluster, LAST_SOURCES, listEndpoints());
  await backend.routeFirstTickets();
  // Each call of `hire` replaces the workspace, so the last one repeats the support addresses.
  const live = await Chat.start(office, { workspace: email.workspace });
  const frames = [mei.desk.page, live.agent.frame, live.visitor.frame];
  const assets = await Promise.all(frames.map(findAssets));

  const audit = await runJson("audit", "verify");
  const [backup] = (await cluster.run("backup", "create", "backups")).match(/\S+\.backup/);

  const cancelMs = await measurePause(live, cancelUpgrade(cluster));
  report(`an upgrade that is cancelled: a pause of ${formatSeconds(cancelMs)}`);

  const promise = await makePromise(mei);
  const { dueAt } = await promise.read();
  const resting = [mei.closed, mei.pending, mei.snoozed, promise, email, held].map(
    ({ chatId }) => chatId,
  );
  const chats = await Promise.all(resting.map(describeChat));
  const figures = await fetchFigures();

  await (hasOtherRules ? upgradeTogether : upgradeInTurn)(cluster, live);
  for (const node of [...cluster.nodes]) {
    cluster.prefer(node);
    await live.check();
    assert.deepEqual(await Promise.all(resting.map(describeChat)), chats, `node ${node.id}`);
    assert.deepEqual(await fetchFigures(), figures, `node ${node.id}`);
  }
  report("each node has the chats, their deadlines and the report");

  await checkClients(clients);
  await backend.checkTickets();
  report("the old backend went on; no ticket changed its owner, and the waiting one found one");

  await continueMeisDay(mei);
  const lateMs = await keepPromise(mei, promise, dueAt);
  report(`the promise rang ${formatSeconds(lateMs)} after its time, and was kept`);

  assert.deepEqual(await Promise.all(frames.map(findAssets)), assets, "no page has reloaded");
  await checkNotes(mei);
  report("the old desks, widget and gRPC clients went on; the drafted notes stayed notes");

  const { page } = live.visitor.view;
  await page.reload();
  live.visitor.view = await Visitor.openWidget(page);
  live.visitor.frame = live.visitor.view.frame;
  await live.exchange();
  await live.check();
  const count = live.agent.sent.length + live.visitor.sent.length;
  report(`${count} messages, none lost or doubled; the agent kept the chat`);

  await answerMail(email, held);
  report("the waiting mail and the held one were answered, and the held spam was released");

  cluster.binaries = next.binaries;
  await cluster.run("doctor");
  await cluster.run("audit", "verify", `--checkpoint=${audit.records}:${audit.lastDigest}`);
  await cluster.run("backup", "create", "backups");
  await checkBackup(cluster, "backups", next, email.chatId);
  report("doctor passes, the audit log verifies, and a new backup restores");

  cluster.binaries = last.binaries;
  await tryRollback(cluster, live);
  await checkBackup(cluster, backup, last, email.chatId);
  report("the last release restores its own backup");
});
