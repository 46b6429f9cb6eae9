#include "runtime/core/calls/invocation.hpp"

#include <understudy/service.hpp>

#include "runtime/core/records/snapshots.hpp"

#include <kj/encoding.h>

#include <algorithm>
#include <stdexcept>

namespace understudy::detail {

void check_entity_key(std::string_view key) {
  if (key.empty()) throw rejected{"the key of an entity must not be empty"};
  if (key.size() > entity_key_bytes_max)
    throw rejected{"the key of an entity has " + std::to_string(key.size()) +
                   " bytes; the maximum is " + std::to_string(entity_key_bytes_max)};

  // Handlers copy keys into Text fields, which end at a zero byte and must hold UTF-8. Decoding
  // allocates, so the usual ASCII key skips it.
  const bool is_ascii = std::ranges::all_of(key, [](char c) { return (c & 0x80) == 0; });
  const bool is_valid_utf8 = is_ascii || !kj::encodeUtf32({key.data(), key.size()}).hadErrors;
  if (!is_valid_utf8 || key.find('\0') != std::string_view::npos)
    throw rejected{"the key of an entity must be UTF-8 text without a zero byte, but is " +
                   quote_key(key)};
}

void staged_state::load(std::string_view stored) {
  stored_bytes_ = stored;
  stored_.emplace(as_words(stored), record_reader_options());
}

capnp::MessageBuilder& staged_state::edited() {
  if (large_builder_) return *large_builder_;
  if (!small_builder_) small_builder_.emplace();
  return *small_builder_;
}

capnp::AnyPointer::Reader staged_state::stored() {
  return stored_ ? stored_->getRoot<capnp::AnyPointer>() : capnp::AnyPointer::Reader{};
}

capnp::AnyPointer::Reader staged_state::current() {
  if (is_edited_) return edited().getRoot<capnp::AnyPointer>().asReader();
  return was_erased_ ? capnp::AnyPointer::Reader{} : stored();
}

capnp::AnyPointer::Reader staged_state::read() {
  if (!is_edited_) return current();
  if (!snapshots_) snapshots_ = std::make_shared<snapshots>();
  return snapshots_->show(edited());
}

capnp::AnyPointer::Builder staged_state::edit() {
  if (is_edited_) return edited().getRoot<capnp::AnyPointer>();

  // Copy on write: the stored bytes must stay unchanged in case the handler throws.
  if (!was_erased_ && edit_builder::is_suited_to(stored_bytes_)) {
    large_builder_ = std::make_unique<edit_builder>(stored_bytes_);
    is_edited_ = true;
    return large_builder_->getRoot<capnp::AnyPointer>();
  }
  const auto original = current();
  auto root = replace();
  root.set(original);
  return root;
}

capnp::AnyPointer::Builder staged_state::replace() {
  auto root = edited().getRoot<capnp::AnyPointer>();

  // The handler may still hold a Reader of the previous root, so keep that root as an orphan.
  if (!root.isNull()) retired_.push_back(root.disown());
  is_edited_ = true;
  return root;
}

void staged_state::erase() {
  is_edited_ = false;
  was_erased_ = true;
}

std::optional<std::string> staged_state::take_edited_bytes() {
  // Dropping the orphans zeroes them, so that no replaced state reaches the disk.
  retired_.clear();
  if (!is_edited_) return std::nullopt;
  return large_builder_ ? large_builder_->take_bytes() : to_bytes(edited());
}

}  // namespace understudy::detail
