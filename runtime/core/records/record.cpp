#include <understudy/record.hpp>

#include "messages/flat_copy.hpp"
#include "runtime/core/bytes.hpp"
#include "runtime/core/calls/request_budget.hpp"
#include "runtime/core/pooled.hpp"
#include "runtime/core/records/write_rules.hpp"

#include <capnp/any.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace understudy {

namespace {

constexpr std::size_t scratch_segment_bytes = 4096;

/// A message as it lies in its builder, including the objects that nothing refers to any more. Is
/// valid until the message grows.
struct raw_message {
  explicit raw_message(capnp::MessageBuilder& message)
      : builder(message),
        segments(message.getSegmentsForOutput()),
        bytes(capnp::computeSerializedSizeInWords(segments) * sizeof(capnp::word)) {}

  capnp::MessageBuilder& builder;
  kj::ArrayPtr<const kj::ArrayPtr<const capnp::word>> segments;
  std::size_t bytes;  ///< The serialized size.
};

/// Returns the serialized size of the objects that the root of `message` refers to, or nullopt if
/// copying these objects would save too little.
std::optional<std::size_t> compacted_bytes(const raw_message& message) {
  constexpr std::size_t waste_bytes_max = 64;
  constexpr std::size_t header_bytes = 16;  // The segment table and the root pointer.
  if (message.bytes <= header_bytes + waste_bytes_max) return std::nullopt;

  // Cap'n Proto never reuses the space of a replaced object, so an edited message may have holes.
  // Ruling them out is faster than measuring them.
  if (message.segments.size() == 1 && is_flat_segment(message.segments[0])) return std::nullopt;
  const auto live_words = message.builder.getRoot<capnp::AnyPointer>().targetSize().wordCount;
  const auto live = header_bytes + live_words * sizeof(capnp::word);
  return message.bytes > live + waste_bytes_max ? std::optional{live} : std::nullopt;
}

void append_raw_message(std::string& to, const raw_message& message) {
  if (to.empty()) to.reserve(message.bytes);

  // The stream format consists of the segment count minus one, the size of each segment, padding to
  // a word boundary, and the segments.
  const auto put_word = [&to](std::size_t first, std::size_t second) {
    const std::uint32_t halves[] = {static_cast<std::uint32_t>(first),
                                    static_cast<std::uint32_t>(second)};
    to.append(reinterpret_cast<const char*>(halves), sizeof halves);
  };
  const auto& segments = message.segments;
  put_word(segments.size() - 1, segments[0].size());
  for (std::size_t i = 1; i < segments.size(); i += 2)
    put_word(segments[i].size(), i + 1 < segments.size() ? segments[i + 1].size() : 0);
  for (const auto segment : segments)
    to.append(segment.asChars().begin(), segment.asChars().size());
}

/// Checks that `message`, which has `used_words`, may add an object of `added_words`.
void check_growth(const capnp::MessageBuilder& message, std::size_t used_words,
                  std::size_t added_words) {
  if (auto* budget = request_budget::current())
    budget->check_growth(message, used_words * sizeof(capnp::word),
                         added_words * sizeof(capnp::word));
}

/// Returns the words that `message` has filled so far.
std::size_t used_words_of(capnp::MessageBuilder& message) {
  std::size_t words = 0;
  for (const auto segment : message.getSegmentsForOutput()) words += segment.size();
  return words;
}

/// The segments double up to 1 MiB. Only a new segment is checked, so larger segments would let a
/// message grow far beyond its limit.
std::size_t next_segment_words(std::size_t used_words, std::size_t words_min) {
  constexpr std::size_t step_words_max = (1u << 20) / sizeof(capnp::word);
  return std::max(words_min, std::min(used_words, step_words_max));
}

/// Adds a further segment of `message` to `segments` and to `charge`, and returns the segment.
kj::ArrayPtr<capnp::word> add_extra_segment(capnp::MessageBuilder& message, unsigned words_min,
                                            std::vector<std::unique_ptr<capnp::word[]>>& segments,
                                            memory_charge& charge) {
  const auto used = used_words_of(message);
  check_growth(message, used, words_min);
  const auto count = next_segment_words(used, words_min);
  charge.add(count * sizeof(capnp::word));
  segments.push_back(std::make_unique_for_overwrite<capnp::word[]>(count));
  const kj::ArrayPtr<capnp::word> added{segments.back().get(), count};
  // Below -O2, the compiler would zero the array word by word.
  std::memset(added.asBytes().begin(), 0, count * sizeof(capnp::word));
  return added;
}

/// Turns `bytes`, which hold a free word and then a segment of `used_words`, into a serialized
/// message: fills in the segment table (the count minus one, and the size), and cuts off the rest.
void finish_single_segment(std::string& bytes, std::size_t used_words) {
  const std::uint32_t table[2] = {0, static_cast<std::uint32_t>(used_words)};
  std::memcpy(bytes.data(), table, sizeof table);
  bytes.resize((used_words + 1) * sizeof(capnp::word));
}

/// Serializes a deep copy of `message`, which leaves the holes behind and takes `size` bytes.
std::string compacted_copy(capnp::MessageBuilder& message, std::size_t size) {
  std::string bytes;
  in_place_builder copy{bytes, size / sizeof(capnp::word)};
  copy.getRoot<capnp::AnyPointer>().set(message.getRoot<capnp::AnyPointer>().asReader());
  copy.finish();
  return bytes;
}

/// Returns true if the serialized message `bytes` consists of one flat segment.
bool is_flat_message(std::string_view bytes) {
  const auto words = as_words(bytes);
  if (words.size() == 0 || bytes.size() % sizeof(capnp::word) != 0) return false;
  const auto segment = words.slice(1, words.size());
  const auto further_segments = get_u32(bytes.data());
  const auto segment_words = get_u32(bytes.data() + sizeof further_segments);
  return further_segments == 0 && segment_words == segment.size() && is_flat_segment(segment);
}

}  // namespace

std::size_t size_in_bytes(capnp::MessageBuilder& message) {
  const raw_message raw{message};
  return compacted_bytes(raw).value_or(raw.bytes);
}

void append_bytes(std::string& to, capnp::MessageBuilder& message) {
  append_raw_message(to, raw_message{message});
}

std::string to_bytes(capnp::MessageBuilder& message) {
  const raw_message raw{message};
  std::string bytes;
  if (const auto size = compacted_bytes(raw))
    bytes = compacted_copy(message, *size);
  else
    append_raw_message(bytes, raw);
  return bytes;
}

kj::ArrayPtr<const capnp::word> as_words(std::string_view bytes) {
  return {reinterpret_cast<const capnp::word*>(bytes.data()), bytes.size() / sizeof(capnp::word)};
}

memory_charge::~memory_charge() {
  // Refund only the budget that was charged.
  if (auto* budget = request_budget::current(); budget != nullptr && budget->id() == budget_id_)
    budget->resize_buffer(bytes_, 0);
}

void memory_charge::add(std::size_t bytes) {
  auto* budget = request_budget::current();
  if (budget == nullptr) return;

  // A buffer may outlive its budget, and then starts from zero with the next one. That is also why
  // the charge holds the budget's id instead of a pointer.
  if (budget_id_ != budget->id()) {
    budget_id_ = budget->id();
    bytes_ = 0;
  }
  budget->resize_buffer(bytes_, bytes_ + bytes);
  bytes_ += bytes;
}

// The constructors charge the first segment, because a message would be unusable after an exception
// from its first allocation.
counted_message_builder::counted_message_builder(unsigned words)
    : MallocMessageBuilder(words, capnp::AllocationStrategy::FIXED_SIZE) {
  charge_.add(words * sizeof(capnp::word));
}

counted_message_builder::counted_message_builder(kj::ArrayPtr<capnp::word> first_segment)
    : MallocMessageBuilder(first_segment, capnp::AllocationStrategy::FIXED_SIZE) {
  charge_.add(first_segment.size() * sizeof(capnp::word));
}

kj::ArrayPtr<capnp::word> counted_message_builder::allocateSegment(unsigned words_min) {
  // The constructor has already charged the first segment.
  const auto used = used_words_of(*this);
  if (used == 0) return MallocMessageBuilder::allocateSegment(words_min);

  // Charge before allocating, so that a handler stops before it takes the memory.
  check_growth(*this, used, words_min);
  const auto words = next_segment_words(used, words_min);
  charge_.add(words * sizeof(capnp::word));
  return MallocMessageBuilder::allocateSegment(static_cast<unsigned>(words));
}

/// The first segment of a message, which Cap'n Proto requires to be zeroed.
/// The pool overwrites the first word of a block, so the segment starts after that.
using scratch_pool =
    detail::block_pool<sizeof(capnp::word) + scratch_segment_bytes, scratch_segment>;

scratch_segment::scratch_segment() : block_(static_cast<capnp::word*>(scratch_pool::take())) {}

// The builder has already zeroed the used part of the buffer, so the buffer can be reused.
scratch_segment::~scratch_segment() {
  scratch_pool::give_back(block_);
}

kj::ArrayPtr<capnp::word> scratch_segment::words() const {
  return kj::arrayPtr(block_ + 1, scratch_segment_bytes / sizeof(capnp::word));
}

in_place_builder::in_place_builder(std::string& out, std::size_t words_hint)
    : out_(out), words_hint_(words_hint) {}

kj::ArrayPtr<capnp::word> in_place_builder::allocateSegment(unsigned words_min) {
  // The first segment lies in the output string, so a message that fits needs no copy.
  if (out_.empty()) {
    const auto count = std::max<std::size_t>(words_hint_, words_min);
    // The first word holds the segment table.
    const auto bytes = (count + 1) * sizeof(capnp::word);
    check_growth(*this, 0, count);
    charge_.add(bytes);
    out_ = std::string(bytes, '\0');
    return {reinterpret_cast<capnp::word*>(out_.data()) + 1, count};
  }

  // The string cannot grow, because the message points into it.
  return add_extra_segment(*this, words_min, extra_segments_, charge_);
}

void in_place_builder::finish() {
  // A message that has outgrown the string must be copied after all.
  auto segments = getSegmentsForOutput();
  if (segments.size() > 1) {
    out_ = to_bytes(*this);
    return;
  }
  finish_single_segment(out_, segments[0].size());
}

/// The memory of an edit_builder, which must exist before its base class does.
struct edit_builder::first_segment {
  /// Copies `stored` verbatim if that is safe, and otherwise leaves the root pointer null.
  ///
  /// A Builder checks no bounds, and a record from an import may hold any bytes. A hole may hold
  /// bytes that were meant to be erased. A flat message has neither.
  kj::ArrayPtr<SegmentInit> fill(std::string_view stored, kj::ArrayPtr<capnp::word> scratch) {
    is_verbatim_copy = is_flat_message(stored);
    if (is_verbatim_copy) content.wordsUsed = as_words(stored).size() - 1;
    content.space = is_large(stored) ? fill_string(stored) : fill_scratch(stored, scratch);
    return kj::arrayPtr(&content, 1);
  }

  kj::ArrayPtr<capnp::word> fill_scratch(std::string_view stored,
                                         kj::ArrayPtr<capnp::word> scratch) const {
    if (is_verbatim_copy)
      stored.copy(scratch.asChars().begin(), stored.size(), /*pos=*/sizeof(capnp::word));
    return scratch;
  }

  /// The segment lies behind the word for the segment table.
  kj::ArrayPtr<capnp::word> fill_string(std::string_view stored) {
    // A further segment is as large as the message, so leave room for a few new texts in this one.
    constexpr std::size_t spare_bytes = scratch_segment_bytes / 4;
    const auto count = (stored.size() + spare_bytes) / sizeof(capnp::word);
    bytes.reserve(count * sizeof(capnp::word));
    if (is_verbatim_copy) bytes.append(stored);
    bytes.resize(count * sizeof(capnp::word));
    return kj::arrayPtr(reinterpret_cast<capnp::word*>(bytes.data()) + 1, count - 1);
  }

  std::string bytes;
  bool is_verbatim_copy = false;
  SegmentInit content{.space = nullptr, .wordsUsed = 1};  ///< An empty message has a root pointer.
};

bool edit_builder::is_large(std::string_view stored) {
  return stored.size() > scratch_segment_bytes;
}

// The string is too long to lie inside its object, so moving it leaves the segment in its place.
edit_builder::edit_builder(first_segment&& first, std::string_view stored)
    : MessageBuilder(first.fill(stored, words())),
      bytes_(std::move(first.bytes)),
      is_verbatim_copy_(first.is_verbatim_copy) {}

edit_builder::edit_builder() : edit_builder(first_segment{}, std::string_view{}) {
  charge_.add(scratch_segment_bytes);
}

// This constructor delegates, so that the destructor also runs after an exception.
edit_builder::edit_builder(std::string_view stored,
                           kj::FunctionParam<capnp::AnyPointer::Reader()> open_root)
    : edit_builder(first_segment{}, stored) {
  charge_.add(std::max(bytes_.size(), scratch_segment_bytes));
  // The deep copy checks each pointer. Its result is flat, which speeds up the next edit.
  if (!is_verbatim_copy_) getRoot<capnp::AnyPointer>().set(open_root());
}

edit_builder::~edit_builder() noexcept {
  const auto used = getSegmentsForOutput()[0].asBytes();
  auto* scratch = words().asBytes().begin();
  if (used.begin() == scratch) std::memset(scratch, 0, used.size());
}

kj::ArrayPtr<capnp::word> edit_builder::allocateSegment(unsigned words_min) {
  return add_extra_segment(*this, words_min, extra_segments_, charge_);
}

std::string edit_builder::take_bytes() {
  if (bytes_.empty()) return to_bytes(*this);
  const auto segments = getSegmentsForOutput();
  if (segments.size() > 1) return to_bytes(*this);
  const auto used_words = segments[0].size();
  if (const auto size = compacted_bytes(raw_message{*this})) return compacted_copy(*this, *size);
  finish_single_segment(bytes_, used_words);
  return std::move(bytes_);
}

capnp::ReaderOptions record_reader_options() {
  // The traversal limit protects against malicious input. Stored records are trusted, and a handler
  // that reads a large value in a loop would exceed the limit.
  capnp::ReaderOptions options;
  options.traversalLimitInWords = kj::maxValue;
  options.nestingLimit = stored_depth_max;
  return options;
}

// A MessageReader checks each pointer when it is followed. The pointers of a value that is smaller
// than the reader itself are so few that checking all of them at once costs less than creating it.
std::optional<capnp::AnyPointer::Reader> root_without_reader(std::string_view bytes) {
  const bool is_small = bytes.size() <= sizeof(capnp::FlatArrayMessageReader);
  if (!is_small || !is_flat_message(bytes)) return std::nullopt;
  return capnp::readMessageUnchecked<capnp::AnyPointer>(as_words(bytes).begin() + 1);
}

std::vector<record_bytes> record_view::siblings(std::string_view key) {
  std::vector<record_bytes> result;
  if (auto value = get(key)) result.push_back(std::move(value));
  return result;
}

std::vector<std::string> record_view::ordered_keys(const key_range& range, std::size_t count_max) {
  std::vector<std::string> keys;
  if (count_max == 0) return keys;
  read_range(range, [&](std::string_view key, const value_loader&) {
    keys.emplace_back(key);
    return keys.size() < count_max;
  });
  return keys;
}

void require_write_access() {
  if (auto* budget = request_budget::current()) budget->require_writable();
}

}  // namespace understudy
