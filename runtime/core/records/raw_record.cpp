// A record has at most one stored value and one new value. Any earlier one is *retired*, and not
// destroyed, because the handler may hold a Reader or a Builder of it.
#include <understudy/record.hpp>

#include "runtime/core/records/erased_text_check.hpp"
#include "runtime/core/records/snapshots.hpp"
#include "runtime/core/records/write_rules.hpp"

#include <capnp/any.h>

#include <utility>

namespace understudy {

struct raw_record::loaded_value {
  explicit loaded_value(record_bytes value) : bytes(std::move(value)) {
    if (!bytes) return;
    root = reader.emplace(as_words(*bytes), record_reader_options()).getRoot<capnp::AnyPointer>();
  }

  record_bytes bytes;
  std::optional<capnp::FlatArrayMessageReader> reader;
  capnp::AnyPointer::Reader root;
};

raw_record::raw_record(record_view& view, std::string key) : view_(view), key_(std::move(key)) {
  // `records<T>` has a second copy of the key.
  charge_.add(sizeof(raw_record) + sizeof(loaded_value) + 2 * key_.size());
}

raw_record::~raw_record() = default;

bool raw_record::exists() {
  if (builder_) return true;
  (void)stored_value();
  return stored_->bytes.has_value();
}

bool raw_record::is_borrowed() const {
  return !builder_ && !(stored_ && stored_->bytes.is_copy());
}

void raw_record::erase() {
  discard();
  view_.erase(key_);
}

void raw_record::discard() {
  drop_builder();
  if (stored_ && stored_->bytes) retired_.push_back(stored_);
  stored_.reset();
}

void raw_record::adopt(record_bytes stored) {
  stored_ = std::make_shared<loaded_value>(std::move(stored));
}

void raw_record::drop_builder() {
  if (builder_) retired_.push_back(std::move(builder_));
}

void raw_record::flush() {
  if (!builder_) return;
  const auto written = builder_->getRoot<capnp::AnyPointer>().asReader();
  // A handler that has read the record, and then resets it, probably copies the fields that it
  // knows.
  const auto replaced = stored_ ? stored_->root : capnp::AnyPointer::Reader{};
  check_depth(type_, replaced, written);
  check_kept_fields(type_, replaced, written, view_);
  if (auto* texts = erased_text_check::current(); texts != nullptr && texts->has_stored_texts())
    texts->add_output(type_, written);

  // Keep the message, because the handler may continue to use its Builder. The next flush stores
  // the message again.
  if (overwrites_)
    view_.overwrite(key_, to_bytes(*builder_));
  else
    view_.put(key_, to_bytes(*builder_));
}

capnp::AnyPointer::Reader raw_record::stored_value() {
  // Load on first use, so that a handler that only overwrites the record never reads it.
  if (!stored_) {
    auto bytes = view_.get(key_);
    if (bytes.is_copy()) charge_.add(bytes->size());
    stored_ = std::make_shared<loaded_value>(std::move(bytes));
  }
  return stored_->root;
}

capnp::AnyPointer::Reader raw_record::current_value() {
  if (!builder_) return stored_value();
  if (!snapshots_) snapshots_ = std::make_unique<snapshots>();
  return snapshots_->show(*builder_);
}

/// Flushes first, so that the siblings from the view include the changes of this request.
std::vector<capnp::AnyPointer::Reader> raw_record::sibling_values() {
  flush();
  std::vector<capnp::AnyPointer::Reader> roots;
  for (auto& each : view_.siblings(key_)) {
    charge_.add(sizeof(loaded_value));
    const auto version = std::make_shared<loaded_value>(std::move(each));
    roots.push_back(version->root);
    retired_.push_back(version);
  }
  return roots;
}

capnp::AnyPointer::Builder raw_record::edited_value(capnp::StructSchema type) {
  if (builder_) return builder_->getRoot<capnp::AnyPointer>();
  const auto stored = stored_value();
  begin_write(type, /*overwrites=*/false);
  if (stored.isNull()) {
    builder_ = std::make_unique<edit_builder>();
  } else {
    if (auto* texts = erased_text_check::current()) texts->add_stored(type, stored, stored_);
    builder_ = std::make_unique<edit_builder>(*stored_->bytes, [&stored] { return stored; });
  }
  return builder_->getRoot<capnp::AnyPointer>();
}

capnp::AnyPointer::Builder raw_record::empty_value(capnp::StructSchema type) {
  begin_write(type, /*overwrites=*/true);
  builder_ = std::make_unique<edit_builder>();
  return builder_->getRoot<capnp::AnyPointer>();
}

void raw_record::begin_write(capnp::StructSchema type, bool overwrites) {
  // Stop a read-only request at its first edit, and not only when the change is stored.
  require_write_access();
  type_ = type;
  overwrites_ = overwrites;
  drop_builder();
}

}  // namespace understudy
