-- Passes each email of the inbox to `meridian email receive`. imapfilter runs this file, with the
-- variables of meridian-mailbox.service. See docs/guides/mailbox.md.
--
-- An email leaves the inbox only after Meridian has taken or rejected it. Meridian stores a
-- repeated email once, so a run may stop at any point, and several servers may run at once.

local DONE = "Meridian-Done"
local REJECTED = "Meridian-Rejected"
-- The staff is told once runs have failed for this long.
local FAILING_SECONDS_MAX = 15 * 60

local function read_variable(name)
  return os.getenv(name) or error("set " .. name .. " in /etc/meridian/mailbox.env", 0)
end

local MAILBOX = read_variable("MAILBOX")
local EMAIL_FILE = read_variable("IMAPFILTER_HOME") .. "/email"
local FAILING_FILE = read_variable("IMAPFILTER_HOME") .. "/failing-since"

local function read_line(path)
  local file, problem = io.open(path)
  if not file then
    return nil, problem
  end

  local line = file:read()
  file:close()
  return line
end

local function write_file(path, content)
  local file = assert(io.open(path, "wb"))
  assert(file:write(content))
  assert(file:close())
end

-- Returns the email's folder, or nil for a retry. A pipe into the command would deliver half an
-- email if this program were stopped.
local function submit_email(email)
  write_file(EMAIL_FILE, email)
  local command = assert(io.popen('meridian email receive -o json <"$IMAPFILTER_HOME/email"'))
  local response = command:read("*a")
  command:close()
  os.remove(EMAIL_FILE)

  local result = response:match('"EMAIL_RESULT_(%u+)"')
  return result and (result == "REFUSED" and REJECTED or DONE)
end

-- Starts a chat. The notice differs only by its date, so Meridian stores it once a day.
local function tell_staff(subject, text)
  local lines = {
    "From: Mailbox <mailbox@meridian.invalid>",
    "To: " .. MAILBOX,
    "Subject: " .. subject .. " (" .. os.date("!%Y-%m-%d") .. ")",
    "",
    text,
    "An operator finds the reason with: journalctl -u meridian-mailbox -u meridian-emailproxy",
  }
  return submit_email(table.concat(lines, "\r\n")) == DONE
end

-- Counts this run as failed until it ends, so that a crash or a hang is reported too.
local function begin_run()
  local since = tonumber(read_line(FAILING_FILE) or "")
  if not since then
    write_file(FAILING_FILE, os.time())
  elseif os.time() - since > FAILING_SECONDS_MAX then
    tell_staff("Email is delayed", "Look for waiting emails in the inbox of " .. MAILBOX .. ".")
  end
end

local function open_account()
  local host = read_variable("IMAP_HOST")
  local password = assert(read_line(read_variable("MAILBOX_PASSWORD_FILE")))
  local account = IMAP({
    server = host,
    port = tonumber(os.getenv("IMAP_PORT") or 993),
    -- The proxy on this machine encrypts its own connection.
    ssl = host ~= "127.0.0.1" and "auto" or nil,
    username = MAILBOX,
    -- imapfilter escapes only quotation marks.
    password = password:gsub("\r$", ""):gsub("\\", "\\\\"),
  })

  for _, folder in ipairs({ DONE, REJECTED }) do
    local found = account:list_all("", folder)
    if not found or #found == 0 then
      account:create_mailbox(folder)
      account:subscribe_mailbox(folder)
    end
  end
  return account
end

-- Another server may move an email at any time.
local function has_left_inbox(account, uid)
  return #account.INBOX:send_query("UID " .. uid) == 0
end

local function pass_email(account, uid)
  -- `fetch_message` would return the header alone if the server withheld the body.
  local header = account.INBOX[uid]:fetch_header()
  local body = account.INBOX[uid]:fetch_body()
  if not header or not body or has_left_inbox(account, uid) then
    return
  end

  local folder = submit_email(header .. body)
  if folder then
    account.INBOX:move_messages(account[folder], { { account.INBOX, uid } })
  end
end

local function empty_inbox(account)
  local count = account.INBOX:check_status()
  local emails = account.INBOX:select_all()
  -- imapfilter reports an inbox that it cannot open as empty.
  local is_complete = count == 0 or #emails > 0

  for _, email in ipairs(emails) do
    local uid = email[2]
    pass_email(account, uid)
    is_complete = is_complete and has_left_inbox(account, uid)
  end
  return is_complete
end

local function report_rejected(account)
  local text = "Answer each email in the folder %s of %s by hand, then remove it from there."
  return account[REJECTED]:check_status() == 0
    or tell_staff("Email was rejected", text:format(REJECTED, MAILBOX))
end

options.cache = false
options.info = false

begin_run()
local account = open_account()
local is_complete = empty_inbox(account)
if not (report_rejected(account) and is_complete) then
  error("some email is still waiting; the next run retries it", 0)
end
os.remove(FAILING_FILE)
