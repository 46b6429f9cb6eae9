#include "runtime/node/crashes/crash_record.hpp"

#include "messages/text.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Keeps the times from a peer or a file from overflowing. No rule looks that far back.
constexpr std::int64_t crash_age_ms_max = UINT32_MAX;

std::uint32_t age_ms_of(const crash_record& crash, time_point now) {
  const std::int64_t age_ms = (now - crash.at) / std::chrono::milliseconds{1};
  return static_cast<std::uint32_t>(std::clamp<std::int64_t>(age_ms, 0, crash_age_ms_max));
}

/// The values of message::Work::kind.
constexpr std::uint8_t id_is_key = 1;
constexpr std::uint8_t id_is_item = 2;

std::uint8_t kind_of_id(const work_subject& subject) {
  return subject.item != 0 ? id_is_item : id_is_key;
}

std::uint64_t id_of(const work_subject& subject) {
  return subject.item != 0 ? subject.item : subject.key;
}

void identify(work_subject& subject, std::uint8_t kind, std::uint64_t id,
              std::uint64_t key_of_item) {
  subject.item = kind == id_is_item ? id : 0;
  subject.key = kind == id_is_item ? key_of_item : id;
}

}  // namespace

const char* describe_crash_cause(crash_cause cause) {
  switch (cause) {
    case crash_cause::ABORT: return "SIGABRT";
    case crash_cause::SEGMENTATION_FAULT: return "SIGSEGV";
    case crash_cause::BUS_ERROR: return "SIGBUS";
    case crash_cause::ARITHMETIC_ERROR: return "SIGFPE";
    case crash_cause::ILLEGAL_INSTRUCTION: return "SIGILL or SIGTRAP";
    case crash_cause::EXIT: return "it called exit()";
    case crash_cause::HANG: return "it did not return";
    case crash_cause::MEMORY: return "it used up the memory";
  }
  return "unknown cause";
}

void write_work(message::Work::Builder out, const std::string& handler,
                const work_subject& subject) {
  out.setHandler(handler.substr(0, crash_label_bytes_max));
  out.setKind(kind_of_id(subject));
  out.setId(id_of(subject));
  out.setKeyOfItem(subject.key);
  out.setSender(static_cast<std::uint32_t>(subject.sender));
  out.setKey(data_of(subject.shown_key()));
}

std::string read_handler(message::Work::Reader work) {
  return std::string{std::string_view{work.getHandler().cStr()}.substr(0, crash_label_bytes_max)};
}

work_subject read_subject(message::Work::Reader work) {
  work_subject subject{.sender = sender_id{work.getSender()}};
  subject.show_key(text_of(work.getKey()));
  identify(subject, work.getKind(), work.getId(), work.getKeyOfItem());
  return subject;
}

void write_crash(message::Crash::Builder out, const crash_record& crash, time_point now) {
  out.setNode(crash.node.value);
  out.setIncarnation(crash.incarnation);
  write_work(out.initWork(), crash.handler, crash.subject);
  out.setCause(crash.cause);
  out.setAgeMillis(age_ms_of(crash, now));
  out.setIsResumed(crash.is_resumed);
  out.setRelease(static_cast<std::uint64_t>(crash.release));
}

crash_record read_crash(message::Crash::Reader crash, time_point now) {
  return {.node = {crash.getNode()},
          .incarnation = crash.getIncarnation(),
          .handler = read_handler(crash.getWork()),
          .subject = read_subject(crash.getWork()),
          .cause = crash.getCause(),
          .at = now - std::chrono::milliseconds{crash.getAgeMillis()},
          .is_resumed = crash.getIsResumed(),
          .release = release_id{crash.getRelease()}};
}

void crash_entry::set_work(std::string_view label, const work_subject& subject) {
  label.copy(handler.data(), handler.size());
  work = {id_of(subject), subject.sender, kind_of_id(subject), subject.key_size, subject.key_start};
  key_of_item = subject.key;
}

crash_record crash_entry::to_record(const clock& time) const {
  work_subject subject{
      .sender = work.sender, .key_size = work.key_size, .key_start = work.key_start};
  identify(subject, work.kind, work.id, key_of_item);

  // The file has the wall time of the crash, which is converted to an age. That time is clamped to
  // the past: if the clock has been set back by a day, the work must not stay parked for that day.
  const auto now_ms = time.wall_ms();
  const auto crashed_ms = std::clamp(wall_ms, now_ms - crash_age_ms_max, now_ms);
  return {.node = node,
          .incarnation = incarnation,
          .handler = {handler.begin(), std::ranges::find(handler, '\0')},
          .subject = subject,
          .cause = cause,
          .at = time.now() - std::chrono::milliseconds{now_ms - crashed_ms},
          .is_resumed = is_resumed != 0,
          .release = release};
}

std::string encode_crash_file(const std::vector<crash_record>& crashes, const clock& time) {
  std::string bytes;
  for (const auto& crash : crashes) {
    crash_entry entry{.node = crash.node,
                      .incarnation = crash.incarnation,
                      .wall_ms = time.wall_ms() - age_ms_of(crash, time.now()),
                      .cause = crash.cause,
                      .is_resumed = crash.is_resumed,
                      .release = crash.release};
    entry.set_work(crash.handler, crash.subject);
    bytes += entry.bytes();
  }
  return bytes;
}

std::vector<crash_record> decode_crash_file(std::string_view bytes, const clock& time) {
  const std::string_view tag{crash_entry::entry_tag.data(), crash_entry::entry_tag.size()};
  std::vector<crash_record> crashes;
  // A full disk may have cut an entry short, which shifts all later ones. Each entry starts with
  // the tag, so a search from the end of the file finds the complete entries.
  while (bytes.size() >= sizeof(crash_entry)) {
    const auto start = bytes.rfind(tag, bytes.size() - sizeof(crash_entry));
    if (start == bytes.npos) break;
    crash_entry entry;
    bytes.copy(reinterpret_cast<char*>(&entry), sizeof entry, start);
    if (entry.extension == crash_entry::extension_tag) crashes.push_back(entry.to_record(time));
    bytes = bytes.substr(0, start);
  }
  return crashes;
}

}  // namespace understudy
