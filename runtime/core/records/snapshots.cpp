#include "runtime/core/records/snapshots.hpp"

#include <understudy/record.hpp>

#include "runtime/core/calls/request_budget.hpp"

#include <utility>

namespace understudy {

namespace {

/// The reads of one value may copy it this often, and this many bytes more. Their cost is then of
/// the order of the write itself, which copies the value into the builder, the log and the store.
constexpr std::size_t whole_copies_max = 4;
constexpr std::size_t further_copied_bytes_max = 256U << 10;

}  // namespace

snapshots::copy::copy(std::string message)
    : bytes(std::move(message)), reader(as_words(bytes), record_reader_options()) {}

capnp::AnyPointer::Reader snapshots::show(capnp::MessageBuilder& edited) {
  const auto root = edited.getRoot<capnp::AnyPointer>().asReader();
  if (has_shown_builder_) return root;

  const auto size = sizeof(copy) + edited.sizeInWords() * sizeof(capnp::word);
  visited_bytes_ += size;
  has_shown_builder_ = visited_bytes_ > whole_copies_max * size + further_copied_bytes_max;
  if (has_shown_builder_) return root;

  if (auto* budget = request_budget::current()) budget->charge_read(size);
  std::string bytes;
  append_bytes(bytes, edited);
  return copies_.emplace_front(std::move(bytes)).reader.getRoot<capnp::AnyPointer>();
}

}  // namespace understudy
