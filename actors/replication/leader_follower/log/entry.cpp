// An `async` request is logged with its body, so that it can be reported if it is lost. The body
// usually repeats the value that the request writes, so that range is stored only once. A *word* is
// Cap'n Proto's unit of 8 bytes, and a *segment* is one contiguous buffer of a message.
#include "actors/replication/leader_follower/log/entry.hpp"

#include <understudy/record.hpp>

#include "messages/flat_copy.hpp"
#include "messages/frame.hpp"
#include "messages/text.hpp"
#include "messages/well_formed.hpp"
#include "runtime/core/bytes.hpp"

#include <algorithm>
#include <cstring>

namespace understudy::raft {

namespace {

// -- Finding the range that a request shares with its record

constexpr std::size_t word_bytes = 8;
/// A shorter shared range saves too little to be worth its offsets.
constexpr std::size_t shared_bytes_min = 64;

std::uint64_t word_at(std::string_view bytes, std::size_t offset) {
  return get_u64(bytes.data() + offset);
}

/// Returns the length in bytes of the common suffix of `x` and `y`, in whole words.
std::size_t common_suffix_size(std::string_view x, std::string_view y) {
  std::size_t size = 0;
  const auto limit = std::min(x.size(), y.size());
  while (size + word_bytes <= limit &&
         word_at(x, x.size() - size - word_bytes) == word_at(y, y.size() - size - word_bytes))
    size += word_bytes;
  return size;
}

/// Returns the length in bytes of the common prefix of `x` and `y`, in whole words.
std::size_t common_prefix_size(std::string_view x, std::string_view y) {
  std::size_t size = 0;
  const auto limit = std::min(x.size(), y.size());
  while (size + word_bytes <= limit && word_at(x, size) == word_at(y, size)) size += word_bytes;
  return size;
}

}  // namespace

shared_range find_shared_range(std::string_view request, std::string_view record) {
  if (request.size() % word_bytes != 0 || record.size() % word_bytes != 0) return {};
  if (std::min(request.size(), record.size()) < shared_bytes_min) return {};
  if (const auto size = common_suffix_size(request, record); size >= shared_bytes_min)
    return {.request_offset = request.size() - size,
            .record_offset = record.size() - size,
            .size = size};

  // A value that dominates the record covers its middle. Search the request for that word, and
  // extend each hit in both directions.
  const auto record_words = record.size() / word_bytes;
  const auto middle = record_words / 2 * word_bytes;
  for (std::size_t offset = 0; offset + word_bytes <= request.size(); offset += word_bytes) {
    if (word_at(request, offset) != word_at(record, middle)) continue;
    const auto before = common_suffix_size(request.substr(0, offset), record.substr(0, middle));
    const auto size = before + common_prefix_size(request.substr(offset), record.substr(middle));
    if (size >= shared_bytes_min)
      return {.request_offset = offset - before, .record_offset = middle - before, .size = size};
  }
  return {};
}

// -- Encoding

namespace {

/// Returns an upper bound on the words that `bytes` take with their padding.
constexpr std::size_t words_for(std::size_t bytes) {
  return bytes / sizeof(capnp::word) + 1;
}

/// Returns true if `value` is added as an external message segment, which is copied only once, when
/// the entry is finished.
bool is_zero_copy(std::string_view value) {
  return value.size() >= zero_copy_bytes_min && value.size() % sizeof(capnp::word) == 0;
}

/// Returns an upper bound on the words that a value or a reply takes in the first segment.
std::size_t words_for_payload(std::string_view payload) {
  return is_zero_copy(payload) ? zero_copy_overhead_words : words_for(payload.size());
}

/// Returns an upper bound on the encoded size in words, so that the entry fits in one segment apart
/// from large values.
std::size_t encoded_words(const entry_content& content) {
  // The fixed sizes of the structs in message::LogEntry, with their pointers and some slack.
  constexpr std::size_t root_words = 18;
  constexpr std::size_t change_words = 6;
  constexpr std::size_t outcome_words = 4;
  constexpr std::size_t async_request_words = 8;
  constexpr std::size_t member_words = 6;
  constexpr std::size_t session_words = 3;
  constexpr std::size_t mark_words = 5;

  std::size_t words = root_words;
  for (const auto& each : content.changes)
    words += change_words + words_for(each.key.size()) + words_for_payload(each.value);
  for (const auto& each : content.outcomes) words += outcome_words + words_for_payload(each.reply);
  words += content.async_requests.size() * async_request_words;
  words += words_for(content.async_bodies.size());
  for (const auto& each : content.members) {
    const auto name_bytes = each.name.size() + 1;  // A text ends with a null byte.
    words += member_words + words_for(name_bytes);
  }
  return words + content.sessions.size() * session_words + content.marks.size() * mark_words;
}

/// Stores `body` without the range `shared`, which body_of() later copies back from the value of
/// the change at `change_index`:
///
///   body:    | head | shared range | tail |
///   stored:  | head | tail |
void encode_async_body(message::AsyncRequest::Builder to, std::string_view body,
                       const shared_range& shared, std::size_t change_index) {
  const auto head = body.substr(0, shared.request_offset);
  const auto tail = body.substr(shared.request_offset + shared.size);
  auto stored = to.initBody(static_cast<unsigned>(head.size() + tail.size()));
  auto* out = reinterpret_cast<char*>(stored.begin());
  head.copy(out, head.size());
  tail.copy(out + head.size(), tail.size());

  if (shared.size == 0) return;
  to.setSharedBodyOffset(static_cast<std::uint32_t>(shared.request_offset));
  to.setSharedSize(static_cast<std::uint32_t>(shared.size));
  to.setSharedChangeIndex(static_cast<std::uint32_t>(change_index));
  to.setSharedValueOffset(static_cast<std::uint32_t>(shared.record_offset));
}

void encode_async_requests(capnp::List<message::AsyncRequest>::Builder list,
                           const entry_content& content) {
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& from = content.async_requests[i];
    auto to = list[i];
    to.setOutcomeIndex(static_cast<std::uint32_t>(from.outcome_index));
    to.setChangesBegin(static_cast<std::uint32_t>(from.changes_begin));
    to.setChangesEnd(static_cast<std::uint32_t>(from.changes_end));
    to.setType(from.type);

    // Find the part of the body that the request's first change repeats.
    const auto body = content.body_of(from);
    shared_range shared;
    if (from.changes_begin < content.changes.size())
      shared = find_shared_range(body, content.changes[from.changes_begin].value);
    encode_async_body(to, body, shared, from.changes_begin);
  }
}

void set_reply(message::RequestOutcome::Builder to, std::string_view reply) {
  if (is_zero_copy(reply)) {
    const auto orphanage = capnp::Orphanage::getForMessageContaining(to);
    to.adoptReply(orphanage.referenceExternalData(data_of(reply)));
  } else {
    to.setReply(data_of(reply));
  }
}

void encode_request_outcomes(message::LogEntry::Builder root,
                             const std::deque<request_outcome>& outcomes) {
  auto list = root.initOutcomes(static_cast<unsigned>(outcomes.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setSession(outcomes[i].session.value);
    list[i].setSequence(outcomes[i].sequence.value);
    set_reply(list[i], outcomes[i].reply);
  }
}

void encode_session_updates(message::LogEntry::Builder root,
                            const std::vector<session_update>& updates) {
  auto list = root.initSessions(static_cast<unsigned>(updates.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setSession(updates[i].session.value);
    list[i].setFirstOpen(updates[i].first_open.value);
  }
}

void encode_members(capnp::List<message::GroupMember>::Builder list,
                    const std::vector<group_member>& members) {
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(members[i].node.value);
    list[i].setName(members[i].name);
    list[i].setKind(static_cast<std::uint8_t>(members[i].kind));
  }
}

void encode_durable_marks(capnp::List<message::DurableMark>::Builder list,
                          const std::vector<durable_mark>& marks) {
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(marks[i].node.value);
    list[i].setIncarnation(marks[i].incarnation);
    list[i].setAnnouncedIndex(marks[i].announced_index.value);
    list[i].setIndex(marks[i].durable.index.value);
    list[i].setEpoch(marks[i].durable.epoch.value);
  }
}

void set_value(message::Change::Builder to, std::string_view value) {
  if (is_zero_copy(value)) {
    const auto orphanage = capnp::Orphanage::getForMessageContaining(to);
    to.adoptValue(orphanage.referenceExternalData(data_of(value)));
  } else {
    to.setValue(data_of(value));
  }
}

void encode_changes(capnp::List<message::Change>::Builder list, const std::deque<change>& changes) {
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& from = changes[i];
    auto to = list[i];
    to.setKey(data_of(from.key));
    switch (from.kind) {
      case change_kind::put: set_value(to, from.value); break;
      case change_kind::erased: to.setErased(); break;
      case change_kind::cleared: to.setCleared(); break;
    }
  }
}

/// The table in front of a message that has one segment.
struct segment_table {
  std::uint32_t further_segments;
  std::uint32_t segment_words;
};
constexpr std::size_t table_words = sizeof(segment_table) / sizeof(capnp::word);

/// Returns true if no pointer of the serialized `message` needs a table of segments.
bool is_flat_message(kj::ArrayPtr<const capnp::word> message) {
  segment_table table{};
  std::memcpy(&table, message.begin(), sizeof table);
  const auto segment = message.slice(table_words, message.size());
  if (table.further_segments != 0 || table.segment_words != segment.size()) return false;
  return is_flat_segment(segment);
}

/// A message builder that writes an entry directly into the buffer that is sent and stored.
///
/// A serialized Cap'n Proto message is a table of its segments, followed by the segments. The table
/// of a single segment takes one word. The builder leaves that word free in front of the segment,
/// so that finish() usually has nothing to copy:
///
///   buffer_:  | segment table | first segment | unused |
class entry_builder final : public capnp::MessageBuilder {
 public:
  /// `words` is the expected size of the message.
  explicit entry_builder(std::size_t words) : words_hint_(words) {}

  /// Returns the serialized message. The builder must not be used afterwards.
  entry_bytes finish() {
    const auto segments = getSegmentsForOutput();
    const auto words = capnp::computeSerializedSizeInWords(segments);
    if (segments.size() > 1) {
      // Several segments must be copied into one buffer.
      auto flat = allocate_words(words);
      kj::ArrayOutputStream out{kj::ArrayPtr<capnp::word>(flat.get(), words).asBytes()};
      capnp::writeMessage(out, segments);
      buffer_ = std::move(flat);
    } else {
      const segment_table table{.further_segments = 0,
                                .segment_words = static_cast<std::uint32_t>(segments[0].size())};
      std::memcpy(static_cast<void*>(buffer_.get()), &table, sizeof table);
    }
    const auto* begin = reinterpret_cast<const char*>(buffer_.get());
    return {{begin, words * sizeof(capnp::word)}, std::move(buffer_)};
  }

 private:
  static std::shared_ptr<capnp::word[]> allocate_words(std::size_t count) {
    return std::make_unique_for_overwrite<capnp::word[]>(count);
  }

  /// Called by Cap'n Proto when it needs space. A segment must be filled with zeros.
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override {
    // A second call shows that the hint was too small, so allocate more.
    const bool is_first = buffer_ == nullptr;
    const auto count = std::max<std::size_t>(is_first ? words_hint_ : 2 * words_hint_, words_min);
    auto words = allocate_words(table_words + count);
    std::memset(words.get(), 0, (table_words + count) * sizeof(capnp::word));

    auto* segment = words.get() + table_words;
    if (is_first)
      buffer_ = std::move(words);
    else
      extra_segments_.push_back(std::move(words));
    return {segment, count};
  }

  std::size_t words_hint_;
  std::shared_ptr<capnp::word[]> buffer_;  ///< Holds the table and the first segment.
  /// Used only if the size hint was too small.
  std::vector<std::shared_ptr<capnp::word[]>> extra_segments_;
};

}  // namespace

log_entry encode_entry(log_index index, understudy::epoch epoch, const entry_content& content,
                       std::uint32_t idempotency_seconds) {
  entry_builder message{encoded_words(content)};
  auto root = message.initRoot<message::LogEntry>();
  root.setIndex(index.value);
  root.setEpoch(epoch.value);
  root.setCreatedMillis(content.created_ms);
  root.setLeader(content.leader.value);
  root.setIdempotencySeconds(idempotency_seconds);
  root.setAssignmentVersion(content.assignment_version);

  // An empty list is left out, because even that would take space in every entry.
  if (!content.async_requests.empty())
    encode_async_requests(
        root.initAsyncRequests(static_cast<unsigned>(content.async_requests.size())), content);
  if (!content.changes.empty())
    encode_changes(root.initChanges(static_cast<unsigned>(content.changes.size())),
                   content.changes);
  if (!content.outcomes.empty()) encode_request_outcomes(root, content.outcomes);
  if (!content.sessions.empty()) encode_session_updates(root, content.sessions);
  if (!content.members.empty())
    encode_members(root.initMembers(static_cast<unsigned>(content.members.size())),
                   content.members);
  if (!content.marks.empty())
    encode_durable_marks(root.initDurableMarks(static_cast<unsigned>(content.marks.size())),
                         content.marks);
  const bool is_flat = message.getSegmentsForOutput().size() == 1;
  return {.index = index, .epoch = epoch, .bytes = message.finish(), .is_flat = is_flat};
}

// -- Decoding

entry_reader::entry_reader(const log_entry& entry) : bytes_(entry.bytes) {
  if (entry.is_flat) return;
  const auto words = as_words(*bytes_);
  checked_.emplace(words, reader_options(words.size()));
}

message::LogEntry::Reader entry_reader::get() {
  if (checked_) return checked_->getRoot<message::LogEntry>();
  return capnp::readMessageUnchecked<message::LogEntry>(as_words(*bytes_).begin() + table_words);
}

std::int64_t created_ms_of(const log_entry& entry) {
  return entry_reader{entry}.get().getCreatedMillis();
}

entry_content effects_of(const log_entry& entry) {
  entry_reader opened{entry};
  auto from = opened.get();
  entry_content content;
  for (auto each : from.getChanges()) {
    const auto [kind, key, value] = view_of(each);
    content.changes.push_back({kind, std::string{key}, std::string{value}});
  }
  for (auto each : from.getOutcomes())
    content.outcomes.push_back({.session = {each.getSession()},
                                .sequence = {each.getSequence()},
                                .reply = std::string{text_of(each.getReply())}});
  for (auto each : from.getSessions())
    content.sessions.push_back(
        {.session = {each.getSession()}, .first_open = {each.getFirstOpen()}});
  return content;
}

std::optional<std::string> body_of(message::AsyncRequest::Reader request,
                                   capnp::List<message::Change>::Reader changes) {
  std::string body{text_of(request.getBody())};
  const std::size_t shared_size = request.getSharedSize();
  if (shared_size == 0) return body;

  // The offsets come from a disk or a peer, so check each before it is used.
  const std::size_t body_offset = request.getSharedBodyOffset();
  if (request.getSharedChangeIndex() >= changes.size() || body_offset > body.size())
    return std::nullopt;
  const auto change = changes[request.getSharedChangeIndex()];
  if (!change.isValue()) return std::nullopt;
  const std::string_view value = text_of(change.getValue());
  const std::size_t value_offset = request.getSharedValueOffset();
  if (value_offset + shared_size > value.size()) return std::nullopt;

  // Put back the range that encode_async_body() has left out.
  body.insert(body_offset, value.substr(value_offset, shared_size));
  return body;
}

std::optional<group_configuration> configuration_of(const log_entry& entry) {
  entry_reader opened{entry};
  auto list = opened.get().getMembers();
  if (list.size() == 0 || list.size() > members_max) return std::nullopt;
  std::vector<group_member> members;
  for (auto each : list) {
    const auto kind = member_kind_of(each.getKind());
    if (!kind) return std::nullopt;
    members.push_back({{each.getNode()}, each.getName(), *kind});
  }
  return group_configuration{entry.index, std::move(members), opened.get().getAssignmentVersion()};
}

std::vector<durable_mark> durable_marks_of(const log_entry& entry) {
  entry_reader opened{entry};
  std::vector<durable_mark> marks;
  for (auto mark : opened.get().getDurableMarks())
    marks.push_back({.node = {mark.getNode()},
                     .incarnation = mark.getIncarnation(),
                     .announced_index = {mark.getAnnouncedIndex()},
                     .durable = {.epoch = {mark.getEpoch()}, .index = {mark.getIndex()}}});
  return marks;
}

log_entry strip_for_witness(const log_entry& entry) {
  entry_reader opened{entry};
  entry_content stripped;
  stripped.created_ms = opened.get().getCreatedMillis();
  stripped.leader = {opened.get().getLeader()};
  if (auto members = configuration_of(entry)) stripped.members = members->members();
  stripped.assignment_version = opened.get().getAssignmentVersion();
  stripped.marks = durable_marks_of(entry);
  return encode_entry(entry.index, entry.epoch, stripped);
}

std::optional<log_entry> decode_entry(capnp::Data::Reader bytes, const frame& from) {
  if (bytes.size() == 0 || bytes.size() % sizeof(capnp::word) != 0) return std::nullopt;

  // A reference saves a copy, but keeps the whole frame in memory for as long as the entry.
  log_entry entry;
  const bool is_most_of_frame = bytes.size() > from.size() / 2;
  if (bytes.size() >= zero_copy_bytes_min && is_most_of_frame)
    entry.bytes = {text_of(bytes), std::make_shared<const frame>(from)};
  else
    entry.bytes = std::make_shared<const std::string>(text_of(bytes));

  // A malformed entry in the log would end the replica again after each restart.
  const auto words = as_words(*entry.bytes);
  if (!is_well_formed(capnp::Schema::from<message::LogEntry>(), words)) return std::nullopt;
  entry.is_flat = is_flat_message(words);

  entry_reader opened{entry};
  auto root = opened.get();
  if (root.getIndex() == 0) return std::nullopt;
  entry.index = {root.getIndex()};
  entry.epoch = {root.getEpoch()};
  return entry;
}

}  // namespace understudy::raft
