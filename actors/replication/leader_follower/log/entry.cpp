// The file has three parts:
// 1. find_shared_range(), which saves space for `async` requests. Such a request is logged with its
//    body, so that it can be reported if it is lost. The body usually repeats the value that the
//    request writes, and that range is stored only once.
// 2. Encoding: encode_entry() estimates the size, and builds the message in one buffer.
// 3. Decoding: the readers of single parts, and decode_entry(), which validates a peer's entry.
//
// A *word* is Cap'n Proto's unit of 8 bytes, and a *segment* is one contiguous buffer of a message.
#include "actors/replication/leader_follower/log/entry.hpp"

#include <understudy/record.hpp>

#include "messages/frame.hpp"
#include "messages/text.hpp"
#include "messages/well_formed.hpp"

#include <algorithm>
#include <cstring>

namespace understudy::raft {

namespace {

constexpr std::size_t word_bytes = 8;
/// A shorter shared range saves too little to be worth its offsets.
constexpr std::size_t shared_bytes_min = 64;

std::uint64_t word_at(std::string_view bytes, std::size_t offset) {
  std::uint64_t value;
  std::memcpy(&value, bytes.data() + offset, word_bytes);
  return value;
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
    return {request.size() - size, record.size() - size, size};

  // A value that dominates the record covers its middle. Search the request for that word, and
  // extend each hit in both directions.
  const auto middle = record.size() / 2 / word_bytes * word_bytes;
  for (std::size_t offset = 0; offset + word_bytes <= request.size(); offset += word_bytes) {
    if (word_at(request, offset) != word_at(record, middle)) continue;
    const auto before = common_suffix_size(request.substr(0, offset), record.substr(0, middle));
    const auto size = before + common_prefix_size(request.substr(offset), record.substr(middle));
    if (size >= shared_bytes_min) return {offset - before, middle - before, size};
  }
  return {};
}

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
  for (const auto& each : content.changes) {
    words += change_words + words_for(each.key.size());
    if (!is_zero_copy(each.value)) words += words_for(each.value.size());
  }
  for (const auto& each : content.outcomes) words += outcome_words + words_for(each.reply.size());
  words += content.async_requests.size() * async_request_words;
  words += words_for(content.async_bodies.size());
  for (const auto& each : content.members) words += member_words + words_for(each.name.size() + 1);
  return words + content.sessions.size() * session_words + content.marks.size() * mark_words;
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
    const bool changed = from.changes_begin < content.changes.size();
    const auto full_body = content.body_of(from);
    const auto shared =
        changed ? find_shared_range(full_body, content.changes[from.changes_begin].value)
                : shared_range{};

    // Store the body without that part, and the offsets with which body_of() puts it back.
    auto body = to.initBody(static_cast<unsigned>(full_body.size() - shared.size));
    full_body.copy(reinterpret_cast<char*>(body.begin()), shared.request_offset);
    full_body.substr(shared.request_offset + shared.size)
        .copy(reinterpret_cast<char*>(body.begin()) + shared.request_offset, full_body.size());
    if (shared.size == 0) continue;
    to.setSharedBodyOffset(static_cast<std::uint32_t>(shared.request_offset));
    to.setSharedSize(static_cast<std::uint32_t>(shared.size));
    to.setSharedChangeIndex(static_cast<std::uint32_t>(from.changes_begin));
    to.setSharedValueOffset(static_cast<std::uint32_t>(shared.record_offset));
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
  if (!is_zero_copy(value)) return to.setValue(data_of(value));
  const auto orphanage = capnp::Orphanage::getForMessageContaining(to);
  to.adoptValue(orphanage.referenceExternalData(data_of(value)));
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

/// A message builder that writes an entry directly into the buffer that is sent and stored.
class entry_builder final : public capnp::MessageBuilder {
 public:
  explicit entry_builder(std::size_t words) : words_hint_(words) {}

  entry_bytes finish() {
    const auto segments = getSegmentsForOutput();
    const auto words = capnp::computeSerializedSizeInWords(segments);
    if (segments.size() > 1) {
      // Several segments must be copied into one buffer.
      auto flat = allocate_words(words);
      kj::ArrayOutputStream out{kj::ArrayPtr<capnp::word>(flat.get(), words).asBytes()};
      capnp::writeMessage(out, segments);
      first_segment_ = std::move(flat);
    } else {
      // The usual case needs no copy: the segment table goes into the reserved word. It holds the
      // number of further segments, and the size of the first.
      const std::uint32_t table[2] = {0, static_cast<std::uint32_t>(segments[0].size())};
      std::memcpy(first_segment_.get(), table, sizeof table);
    }
    const auto* begin = reinterpret_cast<const char*>(first_segment_.get());
    return {{begin, words * sizeof(capnp::word)}, std::move(first_segment_)};
  }

 private:
  static std::shared_ptr<capnp::word[]> allocate_words(std::size_t count) {
    return std::make_unique_for_overwrite<capnp::word[]>(count);
  }
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override {
    const auto count =
        std::max<std::size_t>(first_segment_ ? 2 * words_hint_ : words_hint_, words_min);
    auto words = allocate_words(count + 1);  // Reserve one word for the segment table.
    std::memset(words.get(), 0, (count + 1) * sizeof(capnp::word));
    auto* begin = words.get() + 1;
    if (first_segment_)
      extra_segments_.push_back(std::move(words));
    else
      first_segment_ = std::move(words);
    return {begin, count};
  }

  std::size_t words_hint_;
  std::shared_ptr<capnp::word[]> first_segment_;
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
  if (!content.outcomes.empty()) {
    auto list = root.initOutcomes(static_cast<unsigned>(content.outcomes.size()));
    for (unsigned i = 0; i < list.size(); ++i) {
      list[i].setSession(content.outcomes[i].session.value);
      list[i].setSequence(content.outcomes[i].sequence.value);
      list[i].setReply(data_of(content.outcomes[i].reply));
    }
  }
  if (!content.sessions.empty()) {
    auto list = root.initSessions(static_cast<unsigned>(content.sessions.size()));
    for (unsigned i = 0; i < list.size(); ++i) {
      list[i].setSession(content.sessions[i].session.value);
      list[i].setFirstOpen(content.sessions[i].first_open.value);
    }
  }
  if (!content.members.empty())
    encode_members(root.initMembers(static_cast<unsigned>(content.members.size())),
                   content.members);
  if (!content.marks.empty())
    encode_durable_marks(root.initDurableMarks(static_cast<unsigned>(content.marks.size())),
                         content.marks);
  return {index, epoch, message.finish()};
}

entry_reader::entry_reader(const log_entry& entry)
    : bytes_(entry.bytes),
      reader_(as_words(*bytes_), reader_options(bytes_->size() / sizeof(capnp::word))) {}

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
    content.outcomes.push_back(
        {{each.getSession()}, {each.getSequence()}, std::string{text_of(each.getReply())}});
  for (auto each : from.getSessions())
    content.sessions.push_back({{each.getSession()}, {each.getFirstOpen()}});
  return content;
}

std::optional<std::string> body_of(message::AsyncRequest::Reader request,
                                   capnp::List<message::Change>::Reader changes) {
  std::string body{text_of(request.getBody())};
  const std::size_t size = request.getSharedSize();
  if (size == 0) return body;

  // The offsets come from a disk or a peer, so check each before it is used.
  if (request.getSharedChangeIndex() >= changes.size() ||
      request.getSharedBodyOffset() > body.size())
    return std::nullopt;
  const auto change = changes[request.getSharedChangeIndex()];
  const std::size_t from = request.getSharedValueOffset();
  if (!change.isValue() || from + size > change.getValue().size()) return std::nullopt;
  body.insert(request.getSharedBodyOffset(), text_of(change.getValue()).substr(from, size));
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
    marks.push_back({{mark.getNode()},
                     mark.getIncarnation(),
                     {mark.getAnnouncedIndex()},
                     {{mark.getEpoch()}, {mark.getIndex()}}});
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
  if (bytes.size() >= zero_copy_bytes_min && bytes.size() > from.size() / 2)
    entry.bytes = {text_of(bytes), std::make_shared<const frame>(from)};
  else
    entry.bytes = std::make_shared<const std::string>(text_of(bytes));

  // A malformed entry in the log would end the replica again after each restart.
  if (!is_well_formed(capnp::Schema::from<message::LogEntry>(), as_words(*entry.bytes)))
    return std::nullopt;
  entry_reader opened{entry};
  auto root = opened.get();
  if (root.getIndex() == 0) return std::nullopt;
  entry.index = {root.getIndex()};
  entry.epoch = {root.getEpoch()};
  return entry;
}

}  // namespace understudy::raft
