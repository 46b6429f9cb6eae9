#include "runtime/node/crashes/crash_record.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <cstring>

namespace understudy {

namespace {

/// Keeps the times from a peer or a file from overflowing. No rule looks that far back.
constexpr std::int64_t crash_age_ms_max = UINT32_MAX;

std::uint32_t age_ms_of(const crash_record& crash, time_point now) {
  const std::int64_t age_ms = (now - crash.at) / std::chrono::milliseconds{1};
  return static_cast<std::uint32_t>(std::clamp<std::int64_t>(age_ms, 0, crash_age_ms_max));
}

}  // namespace

const char* describe_crash_cause(crash_cause cause) {
  switch (cause) {
    case crash_cause::ABORT: return "SIGABRT";
    case crash_cause::SEGMENTATION_FAULT: return "SIGSEGV";
    case crash_cause::BUS_ERROR: return "SIGBUS";
    case crash_cause::ARITHMETIC_ERROR: return "SIGFPE";
    case crash_cause::ILLEGAL_INSTRUCTION: return "SIGILL";
    case crash_cause::EXIT: return "it called exit()";
    case crash_cause::HANG: return "it did not return";
  }
  return "unknown cause";
}

// -- Messages

void write_work(message::Work::Builder out, const std::string& handler,
                const work_subject& subject) {
  out.setHandler(handler.substr(0, crash_label_bytes_max));
  out.setKind(static_cast<std::uint8_t>(subject.kind));
  out.setId(subject.id);
  out.setSender(static_cast<std::uint32_t>(subject.sender));
  out.setKey(data_of(subject.shown_key()));
}

std::string read_handler(message::Work::Reader work) {
  return std::string{std::string_view{work.getHandler().cStr()}.substr(0, crash_label_bytes_max)};
}

work_subject read_subject(message::Work::Reader work) {
  work_subject subject{work.getId(), sender_id{work.getSender()},
                       work_subject::category{work.getKind()}};
  subject.set_key(text_of(work.getKey()));
  return subject;
}

void write_crash(message::Crash::Builder out, const crash_record& crash, time_point now) {
  out.setNode(crash.node.value);
  out.setIncarnation(crash.incarnation);
  write_work(out.initWork(), crash.handler, crash.subject);
  out.setCause(crash.cause);
  out.setAgeMillis(age_ms_of(crash, now));
  out.setIsResumed(crash.is_resumed);
}

crash_record read_crash(message::Crash::Reader crash, time_point now) {
  return {.node = {crash.getNode()},
          .incarnation = crash.getIncarnation(),
          .handler = read_handler(crash.getWork()),
          .subject = read_subject(crash.getWork()),
          .cause = crash.getCause(),
          .at = now - std::chrono::milliseconds{crash.getAgeMillis()},
          .is_resumed = crash.getIsResumed()};
}

// -- The file

crash_record crash_entry::to_record(const clock& time) const {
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
          .is_resumed = is_resumed != 0};
}

std::string encode_crash_file(const std::vector<crash_record>& crashes, const clock& time) {
  std::string bytes;
  for (const auto& crash : crashes) {
    crash_entry entry{.node = crash.node,
                      .incarnation = crash.incarnation,
                      .wall_ms = time.wall_ms() - age_ms_of(crash, time.now()),
                      .subject = crash.subject,
                      .cause = crash.cause,
                      .is_resumed = crash.is_resumed};
    crash.handler.copy(entry.handler.data(), entry.handler.size());
    bytes += entry.bytes();
  }
  return bytes;
}

std::vector<crash_record> decode_crash_file(std::string_view bytes, const clock& time) {
  const std::string_view tag{crash_entry::current_format.data(),
                             crash_entry::current_format.size()};
  std::vector<crash_record> crashes;
  // A full disk may have cut an entry short, which shifts all later ones. Each entry starts with
  // the tag, so a search from the end of the file finds the complete entries.
  while (bytes.size() >= sizeof(crash_entry)) {
    const auto start = bytes.rfind(tag, bytes.size() - sizeof(crash_entry));
    if (start == bytes.npos) break;
    crash_entry entry;
    std::memcpy(&entry, bytes.data() + start, sizeof entry);
    crashes.push_back(entry.to_record(time));
    bytes = bytes.substr(0, start);
  }
  return crashes;
}

}  // namespace understudy
