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

capnp::AnyPointer::Reader staged_state::stored() {
  if (!stored_bytes_) return {};
  if (stored_root_) return *stored_root_;

  // A verbatim copy has checked all pointers, which spares a reader that would check them again.
  const auto words = as_words(*stored_bytes_);
  if (builder_ && builder_->is_verbatim_copy())
    stored_root_ = capnp::readMessageUnchecked<capnp::AnyPointer>(words.begin() + 1);
  else
    stored_root_ =
        stored_reader_.emplace(words, record_reader_options()).getRoot<capnp::AnyPointer>();
  return *stored_root_;
}

capnp::AnyPointer::Reader staged_state::current() {
  if (is_edited_) return builder_->getRoot<capnp::AnyPointer>().asReader();
  return was_erased_ ? capnp::AnyPointer::Reader{} : stored();
}

capnp::AnyPointer::Reader staged_state::read() {
  if (!is_edited_) return current();
  if (!snapshots_)
    snapshots_ = std::make_shared<snapshots>(stored_bytes_.value_or(std::string_view{}), stored());
  return snapshots_->show(*builder_);
}

capnp::AnyPointer::Builder staged_state::edit() {
  if (!exists()) return replace();

  // Copy on write: the stored bytes must stay unchanged in case the handler throws.
  if (!is_edited_) builder_.emplace(*stored_bytes_, [this] { return stored(); });
  is_edited_ = true;
  return builder_->getRoot<capnp::AnyPointer>();
}

capnp::AnyPointer::Builder staged_state::replace() {
  if (!builder_) builder_.emplace();
  auto root = builder_->getRoot<capnp::AnyPointer>();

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
  return builder_->take_bytes();
}

}  // namespace understudy::detail
