#include "runtime/core/records/snapshots.hpp"

#include <understudy/record.hpp>

#include "runtime/core/calls/request_budget.hpp"

#include <string_view>
#include <utility>

namespace understudy {

namespace {

/// The reads of one value may copy it this often, and this many bytes more. Their cost is then of
/// the order of the write itself, which copies the value into the builder, the log and the store.
constexpr std::size_t whole_copies_max = 4;
constexpr std::size_t further_copied_bytes_max = 1U << 20;
/// A read that finds the value unchanged needs no memory, and counts only as this part of a copy.
constexpr std::size_t comparisons_per_copy = 16;

/// Returns true if `bytes`, a result of append_bytes(), still have the content of `edited`.
bool is_copy_of(capnp::MessageBuilder& edited, std::string_view bytes) {
  const auto segments = edited.getSegmentsForOutput();
  if (capnp::computeSerializedSizeInWords(segments) * sizeof(capnp::word) != bytes.size())
    return false;
  bytes.remove_prefix(bytes.size() - edited.sizeInWords() * sizeof(capnp::word));
  for (const auto each : segments) {
    const auto content = each.asChars();
    if (!bytes.starts_with({content.begin(), content.size()})) return false;
    bytes.remove_prefix(content.size());
  }
  return true;
}

}  // namespace

snapshots::copy::copy(std::string message)
    : bytes(std::move(message)), reader(as_words(bytes), record_reader_options()) {}

capnp::AnyPointer::Reader snapshots::show(capnp::MessageBuilder& edited) {
  const auto root = edited.getRoot<capnp::AnyPointer>().asReader();
  if (has_shown_builder_) return root;

  const auto size = sizeof(copy) + edited.sizeInWords() * sizeof(capnp::word);
  const bool is_unchanged = !copies_.empty() && is_copy_of(edited, copies_.front().bytes);
  visited_bytes_ += is_unchanged ? size / comparisons_per_copy : size;
  has_shown_builder_ = visited_bytes_ > whole_copies_max * size + further_copied_bytes_max;
  if (has_shown_builder_) return root;

  if (is_unchanged) return copies_.front().reader.getRoot<capnp::AnyPointer>();
  if (auto* budget = request_budget::current()) budget->charge_read(size);
  std::string bytes;
  append_bytes(bytes, edited);
  return copies_.emplace_front(std::move(bytes)).reader.getRoot<capnp::AnyPointer>();
}

}  // namespace understudy
