#include "messages/frame.hpp"

#include "messages/flat_copy.hpp"
#include "messages/well_formed.hpp"

#include <kj/debug.h>
#include <kj/exception.h>
#include <xxhash.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <new>
#include <unordered_map>
#include <utility>

namespace understudy {

namespace {

std::uint64_t nonzero_hash(std::string_view name, std::uint64_t seed) {
  auto hash = XXH3_64bits_withSeed(name.data(), name.size(), seed);
  return hash == 0 ? 1 : hash;
}

/// Returns the registered frame types by id. The map is never freed, because other threads may
/// still log a dropped frame while the process exits.
std::unordered_map<std::uint64_t, capnp::StructSchema>& frame_types() {
  static auto& types = *new std::unordered_map<std::uint64_t, capnp::StructSchema>;
  return types;
}

// Limits the segment count of a received message. frame_builder creates few segments. A reader
// allocates a table of all segments, which for a malicious message could take four times the memory
// of the message itself.
constexpr std::uint32_t segments_max = 512;

bool has_too_many_segments(std::span<const std::byte> payload) {
  std::uint32_t count_less_one = 0;
  std::memcpy(&count_less_one, payload.data(), sizeof count_less_one);
  return count_less_one >= segments_max;
}

// Writes the Cap'n Proto segment table of a single-segment message: the segment count minus one,
// then the segment's size in words.
void write_segment_table(capnp::word* table, std::uint32_t size) {
  const std::uint32_t fields[2] = {0, size};
  std::memcpy(table, fields, sizeof fields);
}

envelope read_envelope(message::Envelope::Reader reader) {
  return {reader.getType(),
          {node_id{reader.getFromNode()}, actor_key{reader.getFromActor()}},
          actor_key{reader.getTo()},
          epoch{reader.getEpoch()}};
}

/// Returns the position of the field `body`, which is the first pointer of an envelope.
const capnp::word* body_position(capnp::AnyStruct::Reader root) {
  return reinterpret_cast<const capnp::word*>(root.getDataSection().end());
}

}  // namespace

node_id node_id_of(std::string_view name) {
  return {nonzero_hash(name, 1)};
}

actor_key actor_key_of(std::string_view name) {
  return {nonzero_hash(name, 2)};
}

std::string to_string(frame_error error) {
  switch (error) {
    case frame_error::none: return "none";
    case frame_error::truncated: return "truncated";
    case frame_error::oversized: return "oversized";
    case frame_error::corrupted: return "corrupted";
    case frame_error::malformed: return "malformed";
  }
  return "unknown";
}

std::string to_string(const frame& f) {
  return f.empty() ? "frame()" : "frame(" + frame_type_name(f.type()) + ")";
}

// The instantiations of a generic struct share an id, so its parameters count as AnyPointer.
bool register_frame_type(capnp::Schema body) {
  return frame_types().emplace(body.getProto().getId(), body.getGeneric().asStruct()).second;
}

std::string frame_type_name(std::uint64_t type) {
  if (const auto known = frame_types().find(type); known != frame_types().end())
    return known->second.getShortDisplayName().cStr();
  return kj::str("@0x", kj::hex(type)).cStr();
}

capnp::ReaderOptions reader_options(std::size_t words, const frame_limits& limits) {
  capnp::ReaderOptions options;
  options.traversalLimitInWords = words * 16 + 4096;
  options.nestingLimit = limits.nesting_max;
  return options;
}

frame::block* frame::allocate(std::size_t words, bool zeroed) {
  const auto bytes = sizeof(block) + words * sizeof(capnp::word);
  auto* memory = ::operator new(bytes);
  if (zeroed) std::memset(memory, 0, bytes);
  auto* storage = new (memory) block;
  storage->word_count = words;
  return storage;
}

void frame::release(block* storage) noexcept {
  std::destroy_at(storage);
  ::operator delete(storage);
}

std::span<const std::byte> frame::payload() const {
  const auto all_words = words();
  return {reinterpret_cast<const std::byte*>(all_words.begin()),
          all_words.size() * sizeof(capnp::word)};
}

kj::ArrayPtr<const capnp::word> frame::words() const {
  if (empty()) return nullptr;
  KJ_REQUIRE(is_contiguous());
  return {std::as_const(*block_).words(), block_->word_count};
}

std::span<const std::byte> frame::fragment_at(std::size_t offset) const {
  if (is_contiguous()) return payload().subspan(offset);
  const auto table = std::as_bytes(std::span{block_->shared->table});
  if (offset < table.size()) return table.subspan(offset);
  offset -= table.size();
  for (const auto segment : block_->shared->segments) {
    const auto bytes = std::as_bytes(std::span{segment.begin(), segment.size()});
    if (offset < bytes.size()) return bytes.subspan(offset);
    offset -= bytes.size();
  }
  return {};
}

frame_error frame::decode(std::span<const std::byte> payload, const frame_limits& limits,
                          frame& result) {
  if (payload.size() > limits.bytes_max) return frame_error::oversized;
  if (payload.empty() || payload.size() % sizeof(capnp::word) != 0) return frame_error::truncated;
  if (has_too_many_segments(payload)) return frame_error::malformed;
  frame copy{allocate(payload.size() / sizeof(capnp::word), false)};
  std::memcpy(copy.block_->words(), payload.data(), payload.size());
  return validate(std::move(copy), limits, result);
}

frame_error frame::validate(frame raw, const frame_limits& limits, frame& result) {
  auto& storage = *raw.block_;
  try {
    capnp::FlatArrayMessageReader reader{raw.words(), reader_options(storage.word_count, limits)};
    if (reader.getEnd() != storage.words() + storage.word_count) return frame_error::malformed;
    auto root = reader.getRoot<message::Envelope>();
    storage.head = read_envelope(root);
    if (storage.head.type == 0 || !root.hasBody()) return frame_error::malformed;
    // No code of this program reads the fields of a type that is not registered.
    const auto known = frame_types().find(storage.head.type);
    const auto schema = known != frame_types().end() ? known->second : capnp::StructSchema{};
    if (!is_well_formed(schema, root.getBody())) return frame_error::malformed;
    // Being well-formed is not enough, because only an arena can follow a far pointer.
    if (is_flat_segment(reader.getSegment(0))) storage.unchecked_body = body_position(root);
  } catch (const kj::Exception&) {
    return frame_error::malformed;
  }
  result = std::move(raw);
  return frame_error::none;
}

void frame::adopt_segments(kj::ArrayPtr<const kj::ArrayPtr<const capnp::word>> segments,
                           std::vector<std::shared_ptr<const void>> owners) {
  auto shared = std::make_unique<shared_segments>();
  shared->table.push_back(static_cast<std::uint32_t>(segments.size() - 1));
  for (const auto segment : segments)
    shared->table.push_back(static_cast<std::uint32_t>(segment.size()));
  if (shared->table.size() % 2 != 0) shared->table.push_back(0);
  shared->segments.assign(segments.begin(), segments.end());
  shared->owners = std::move(owners);
  block_->word_count = capnp::computeSerializedSizeInWords(segments);
  block_->shared = std::move(shared);
}

frame_reassembler::frame_reassembler(std::size_t bytes)
    : frame_(frame::allocate(bytes / sizeof(capnp::word), false)) {}

void frame_reassembler::append(std::span<const std::byte> fragment) {
  auto* to = reinterpret_cast<std::byte*>(frame_.block_->words()) + received_;
  std::memcpy(to, fragment.data(), fragment.size());
  received_ += fragment.size();
}

frame_error frame_reassembler::finish(const frame_limits& limits, frame& result) {
  if (has_too_many_segments(frame_.payload())) return frame_error::malformed;
  return frame::validate(std::move(frame_), limits, result);
}

frame_builder::frame_builder(const envelope& head, std::size_t words_hint)
    : head_(head), words_hint_(words_hint) {
  root_ = initRoot<message::Envelope>();
  root_.setType(head.type);
  root_.setFromNode(head.from.node.value);
  root_.setFromActor(head.from.actor.value);
  root_.setTo(head.to.value);
  root_.setEpoch(head.epoch.value);
}

frame_builder::~frame_builder() noexcept = default;

kj::ArrayPtr<capnp::word> frame_builder::allocateSegment(unsigned words_min) {
  if (first_segment_.empty()) {
    // The envelope takes 8 words, and the segment table before the first segment takes 1 word.
    const auto count = std::max<std::size_t>(words_hint_ + 9, words_min);
    first_segment_ = frame{frame::allocate(count + 1, true)};
    return {first_segment_.block_->words() + 1, count};
  }
  const auto previous_words =
      extra_segments_.empty() ? first_segment_.block_->word_count : extra_segments_.back().count;
  const auto count = std::max<std::size_t>(previous_words * 2, words_min);
  extra_segments_.push_back({std::make_unique<capnp::word[]>(count), count});
  return {extra_segments_.back().words.get(), count};
}

frame frame_builder::finish(std::vector<std::shared_ptr<const void>> owners) {
  const auto segments = getSegmentsForOutput();
  if (segments.size() == 1) {
    const auto used = segments[0].size();
    write_segment_table(first_segment_.block_->words(), static_cast<std::uint32_t>(used));
    first_segment_.block_->word_count = used + 1;
    first_segment_.block_->unchecked_body = body_position(root_.asReader());
  } else if (!owners.empty() && extra_segments_.empty()) {
    first_segment_.adopt_segments(segments, std::move(owners));
  } else {
    const auto count = capnp::computeSerializedSizeInWords(segments);
    frame merged{frame::allocate(count, false)};
    kj::ArrayOutputStream out{kj::ArrayPtr<capnp::word>(merged.block_->words(), count).asBytes()};
    capnp::writeMessage(out, segments);
    first_segment_ = std::move(merged);
  }
  first_segment_.block_->head = head_;
  return std::move(first_segment_);
}

opened_frame::opened_frame(frame f) : frame_(std::move(f)) {
  const auto* block = frame_.block_;
  if (block != nullptr && block->unchecked_body != nullptr) return;
  // Validation has bounded the cost of reading the frame once. A handler may then read the frame as
  // often as it likes, and so behaves the same on a received frame as on a local frame.
  const capnp::ReaderOptions options{kj::maxValue, frame_limits{}.nesting_max};
  if (frame_.is_contiguous()) {
    reader_.emplace<capnp::FlatArrayMessageReader>(frame_.words(), options);
  } else {
    const auto& segments = block->shared->segments;
    reader_.emplace<capnp::SegmentArrayMessageReader>(
        kj::arrayPtr(segments.data(), segments.size()), options);
  }
}

capnp::AnyPointer::Reader opened_frame::untyped_body() {
  if (auto* flat = std::get_if<capnp::FlatArrayMessageReader>(&reader_))
    return flat->getRoot<message::Envelope>().getBody();
  if (auto* segmented = std::get_if<capnp::SegmentArrayMessageReader>(&reader_))
    return segmented->getRoot<message::Envelope>().getBody();
  return capnp::readMessageUnchecked<capnp::AnyPointer>(frame_.block_->unchecked_body);
}

}  // namespace understudy
