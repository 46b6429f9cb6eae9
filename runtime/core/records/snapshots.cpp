#include "runtime/core/records/snapshots.hpp"

#include <understudy/record.hpp>

#include "runtime/core/bytes.hpp"
#include "runtime/core/calls/request_budget.hpp"

namespace understudy {

namespace {

/// The reads of one value may copy it this often, and this many bytes more. Their cost is then of
/// the order of the write itself, which copies the value into the builder, the log and the store.
constexpr std::size_t whole_copies_max = 4;
constexpr std::size_t further_copied_bytes_max = 1U << 20;
/// A read that finds the value unchanged needs no memory, and counts only as this part of a copy.
constexpr std::size_t comparisons_per_copy = 16;

using segment_list = kj::ArrayPtr<const kj::ArrayPtr<const capnp::word>>;

std::size_t content_bytes(segment_list segments) {
  std::size_t words = 0;
  for (const auto each : segments) words += each.size();
  return words * sizeof(capnp::word);
}

/// Returns true if `content` consists of `segments`.
bool has_content(segment_list segments, std::string_view content) {
  if (content_bytes(segments) != content.size()) return false;
  for (const auto each : segments) {
    const auto bytes = each.asChars();
    if (!content.starts_with({bytes.begin(), bytes.size()})) return false;
    content.remove_prefix(bytes.size());
  }
  return true;
}

}  // namespace

snapshots::snapshots(std::string_view stored, capnp::AnyPointer::Reader root) {
  // The segment table begins with the number of further segments.
  const bool has_one_segment = stored.size() > sizeof(capnp::word) && get_u32(stored.data()) == 0;
  if (!has_one_segment) return;
  latest_content_ = stored.substr(sizeof(capnp::word));
  latest_root_ = root;
}

capnp::AnyPointer::Reader snapshots::show(capnp::MessageBuilder& edited) {
  if (has_shown_builder_) return edited.getRoot<capnp::AnyPointer>().asReader();

  constexpr auto overhead_bytes = sizeof(copy) + sizeof(capnp::FlatArrayMessageReader);
  const auto segments = edited.getSegmentsForOutput();
  const auto size = overhead_bytes + content_bytes(segments);
  const bool is_unchanged = has_content(segments, latest_content_);
  visited_bytes_ += is_unchanged ? size / comparisons_per_copy : size;
  has_shown_builder_ = visited_bytes_ > whole_copies_max * size + further_copied_bytes_max;
  if (has_shown_builder_) return edited.getRoot<capnp::AnyPointer>().asReader();

  if (is_unchanged) return latest_root_;
  if (auto* budget = request_budget::current()) budget->charge_read(size);
  add_copy(edited);
  return latest_root_;
}

void snapshots::add_copy(capnp::MessageBuilder& edited) {
  const auto segments = edited.getSegmentsForOutput();

  // The pointers of a builder are valid, so only a pointer to another segment needs a reader.
  if (segments.size() == 1) {
    const auto content = segments[0].asChars();
    copies_.push_front({std::string(content.begin(), content.size()), nullptr});
    latest_content_ = copies_.front().bytes;
    latest_root_ =
        capnp::readMessageUnchecked<capnp::AnyPointer>(as_words(latest_content_).begin());
    return;
  }

  auto& added = copies_.emplace_front();
  append_bytes(added.bytes, edited);
  added.reader = std::make_unique<capnp::FlatArrayMessageReader>(as_words(added.bytes),
                                                                 record_reader_options());
  latest_root_ = added.reader->getRoot<capnp::AnyPointer>();
  latest_content_ =
      std::string_view{added.bytes}.substr(added.bytes.size() - content_bytes(segments));
}

}  // namespace understudy
