"""The test's own record of what the nodes have acknowledged, and the checks against it."""

import hashlib
from dataclasses import dataclass, field

from client import Rejection
from cluster import require, wait_for

RETENTION_DAYS = 7


@dataclass
class ChatRecord:
    """A chat that closes on one of the days from `first_day` through `last_day`."""

    id: str
    # A word that only this chat contains.
    word: str
    first_day: int
    last_day: int
    expires: bool = True
    texts: list[str] = field(default_factory=list)
    file_digests: list[str] = field(default_factory=list)

    def must_exist(self, day):
        return not self.expires or day <= self.first_day + RETENTION_DAYS

    def must_be_deleted(self, day):
        return self.expires and day > self.last_day + RETENTION_DAYS


def digest_file(content):
    return hashlib.sha256(content).hexdigest()


def search_chats(reader, word):
    """Returns the ids of the chats with a word, once the node's search has caught up."""

    def search():
        found = reader.call("HistoryService/SearchChats", {"query": word})
        return found["store"].get("complete") and found

    return [hit["chatId"] for hit in wait_for("the search is complete", search).get("chats", ())]


def check_kept(reader, chat):
    """Requires each message once and in order, each file's bytes, and a hit of the search."""
    request = {"chatId": chat.id, "staff": {"actor": "operator"}}
    entries = reader.call("ConversationService/ListMessages", request)["entries"]
    texts = [entry["text"] for entry in entries if chat.word in entry.get("text", "")]
    # An email's subject may stand above its text.
    is_equal = len(texts) == len(chat.texts) and all(map(str.endswith, texts, chat.texts))
    require(is_equal, f"chat {chat.id} has {texts} instead of {chat.texts}")

    path = f"/attachments?chat_id={chat.id}&staff=true&actor=operator&number="
    numbers = [entry["number"] for entry in entries if "attachment" in entry]
    digests = [digest_file(reader.fetch(f"{path}{number}")) for number in numbers]
    require(digests == chat.file_digests, f"chat {chat.id} has other files than were sent")

    wait_for(f"the search finds chat {chat.id}", lambda: chat.id in search_chats(reader, chat.word))


def check_deleted(reader, chat):
    try:
        reader.call("SupervisorService/GetChat", {"chatId": chat.id})
    except Rejection as rejection:
        require(rejection.status == 404, str(rejection))
    else:
        require(False, f"chat {chat.id} of day {chat.last_day} has outlived its retention")

    hits = search_chats(reader, chat.word)
    require(chat.id not in hits, f"the search finds the deleted chat {chat.id}")


def check_chats(reader, chats, day):
    """Checks the chats whose fate is certain. Returns the numbers of kept and of deleted ones."""
    kept = [chat for chat in chats if chat.must_exist(day)]
    for chat in kept:
        check_kept(reader, chat)

    deleted = [chat for chat in chats if chat.must_be_deleted(day)]
    for chat in deleted:
        check_deleted(reader, chat)
    return len(kept), len(deleted)
