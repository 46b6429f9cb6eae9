#pragma once
/// Typed read access to the serialized records and replies of the outbox.

#include <understudy/record.hpp>

#include "messages/text.hpp"

#include <string>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy::entities {

/// A parsed Cap'n Proto stream message with the root `T`. A missing record reads as the default
/// values of `T`.
template <class T>
class stored_record {
 public:
  explicit stored_record(record_bytes bytes) : bytes_(std::move(bytes)) {
    if (bytes_)
      root_ = reader_.emplace(as_words(*bytes_), record_reader_options()).template getRoot<T>();
  }
  /// Parses `bytes` without copying. The bytes must be aligned to 8 bytes and outlive this object.
  explicit stored_record(std::string_view bytes) : stored_record(record_bytes{bytes}) {}
  explicit stored_record(const std::string& bytes) : stored_record(std::string_view{bytes}) {}
  explicit stored_record(capnp::Data::Reader bytes) : stored_record(text_of(bytes)) {}

  bool exists() const { return bytes_.has_value(); }
  std::string_view bytes() const { return *bytes_; }
  typename T::Reader operator*() const { return root_; }
  const typename T::Reader* operator->() const { return &root_; }

 private:
  record_bytes bytes_;
  std::optional<capnp::FlatArrayMessageReader> reader_;
  typename T::Reader root_;
};

using stored_message = stored_record<message::StoredMessage>;
using stored_position = stored_record<message::ChannelPosition>;
using outbox_reply = stored_record<message::OutboxReply>;

/// Returns a serialized message with the root `T`, which `fill(T::Builder)` writes.
template <class T, class Fill>
std::string serialize(Fill&& fill) {
  small_message_builder builder;
  fill(builder.initRoot<T>());
  return to_bytes(builder);
}

/// Like serialize(), but omits the unset fields at the end of each struct (Cap'n Proto's canonical
/// form). A reader gets their default values, as for the fields of a newer schema.
///
/// Use this for the records that each message costs. A plain message sets a third of the fields of
/// a StoredMessage, and its record crosses a link up to three times. A trimmed record grows when a
/// further field is set, so do not use this for a record that must be changed on a full node.
template <class T, class Fill>
std::string serialize_trimmed(Fill&& fill) {
  small_message_builder builder;
  const auto root = builder.initRoot<T>();
  fill(root);
  std::string bytes;
  in_place_builder trimmed{bytes, builder.sizeInWords()};
  trimmed.getRoot<capnp::AnyPointer>().setCanonicalAs<T>(root.asReader());
  trimmed.finish();
  return bytes;
}

/// Returns a serialized copy of `original` with the changes that `edit(StoredMessage::Builder)`
/// makes.
template <class Edit>
std::string edited_copy(message::StoredMessage::Reader original, Edit&& edit) {
  small_message_builder builder;
  builder.setRoot(original);
  edit(builder.getRoot<message::StoredMessage>());
  return to_bytes(builder);
}

}  // namespace understudy::entities
