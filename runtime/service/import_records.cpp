#include "runtime/service/import_records.hpp"

#include "messages/text.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include "messages/snapshot.capnp.h"

namespace understudy {

namespace {

using message::ImportRecords;

/// The value of the marker record: the magic number and three fields, each of 8 bytes.
struct restore_marker {
  enum class phase : std::uint64_t { loading, loaded, frozen };

  static constexpr std::string_view magic = "UNDSRSTR";
  static constexpr std::size_t bytes = 32;

  std::uint64_t backup_id = 0;
  std::uint64_t attempt_id = 0;
  phase state = phase::loading;

  bool is_loaded() const { return state == phase::loaded; }
  bool is_frozen() const { return state == phase::frozen; }

  static std::optional<restore_marker> decode(const record_bytes& value) {
    if (!value || value->size() != bytes || !value->starts_with(magic)) return std::nullopt;
    const auto* fields = value->data() + magic.size();
    return restore_marker{get_u64(fields), get_u64(fields + 8), phase{get_u64(fields + 16)}};
  }

  void store(record_view& records) const {
    std::string value;
    value.reserve(bytes);
    value += magic;
    put_u64(value, backup_id);
    put_u64(value, attempt_id);
    put_u64(value, static_cast<std::uint64_t>(state));
    records.overwrite(restore_marker_key, std::move(value));
  }
};

/// Reports where the partition is in the diagram, and changes nothing.
void inspect_partition(record_view& records, const std::optional<restore_marker>& marker,
                       ImportRecords::Reply::Builder reply) {
  using state = ImportRecords::State;
  records.read_only();
  // A reply waits for the commit of the data that it depends on. empty() depends on all records, so
  // it is called in every case, and the reply then confirms all earlier writes.
  const bool is_empty = records.empty();
  if (!marker || marker->is_frozen()) {
    reply.setState(is_empty ? state::EMPTY : state::OCCUPIED);
    return;
  }
  reply.setState(marker->is_loaded() ? state::LOADED : state::LOADING);
  reply.setBackupId(marker->backup_id);
}

void write_imported_records(record_view& records, std::string_view encoded) {
  const bool is_valid = decode_records(encoded, [&](std::string_view key, std::string_view value) {
    if (key == restore_marker_key) throw rejected{"the backup contains a reserved key"};
    records.overwrite(key, std::string{value});
  });
  if (!is_valid) throw rejected{"the imported records are malformed"};
}

/// Stores or erases the marker of a freeze. The write may use the reserves of memory and disk,
/// because a full cluster is a common reason to freeze it and move to a larger one.
void set_frozen(record_view& records, const std::optional<restore_marker>& marker, bool is_frozen) {
  // There is only one marker, and that of a restore must not be overwritten.
  if (marker && !marker->is_frozen()) throw rejected{unfinished_restore_reason};
  records.use_reserve();
  if (is_frozen)
    restore_marker{.state = restore_marker::phase::frozen}.store(records);
  else if (marker)
    records.erase(restore_marker_key);
}

/// The handler: takes one step in the diagram of import_records.hpp.
void import_records(record_view& records, capnp::AnyPointer::Reader body,
                    capnp::MessageBuilder& reply_message) {
  const auto request = body.getAs<ImportRecords>();
  const auto reply = reply_message.initRoot<ImportRecords::Reply>();

  // Each run of `restore` has an attempt id, so that an interrupted run cannot disturb the next.
  const auto marker = restore_marker::decode(records.get(restore_marker_key));
  const bool is_same_attempt =
      marker && !marker->is_frozen() && marker->attempt_id == request.getAttemptId();
  constexpr const char* superseded = "another restore has taken over the partition";

  switch (request.which()) {
    case ImportRecords::INSPECT: return inspect_partition(records, marker, reply);
    case ImportRecords::BEGIN:
      if (is_same_attempt) return;  // A repetition must not erase what has been written since.

      // Only the remains of an earlier attempt may be erased, never the data of a cluster in use.
      if (marker && !marker->is_frozen())
        records.clear();
      else if (!records.empty())
        throw rejected{"the partition is not empty"};
      return restore_marker{request.getBackupId(), request.getAttemptId()}.store(records);
    case ImportRecords::WRITE:
      if (!is_same_attempt || marker->is_loaded()) throw rejected{superseded};
      return write_imported_records(records, text_of(request.getWrite()));
    case ImportRecords::REMEMBER_KEY:
      if (!is_same_attempt || marker->is_loaded()) throw rejected{superseded};
      return;  // See imported_key() in idempotency_rules.cpp.
    case ImportRecords::SEAL:
      if (!is_same_attempt) throw rejected{superseded};
      return restore_marker{marker->backup_id, marker->attempt_id, restore_marker::phase::loaded}
          .store(records);
    case ImportRecords::FINISH:
      if (!marker) return;  // The step has been repeated.

      // Any attempt may finish, because a sealed partition has all records of this backup.
      if (!marker->is_loaded() || marker->backup_id != request.getBackupId())
        throw rejected{superseded};
      return records.erase(restore_marker_key);
    case ImportRecords::FREEZE: return set_frozen(records, marker, /*is_frozen=*/true);
    case ImportRecords::UNFREEZE: return set_frozen(records, marker, /*is_frozen=*/false);
  }
  throw rejected{"this node does not know the step of the restore; finish the upgrade"};
}

}  // namespace

const char* marker_reason(const record_bytes& value) {
  const auto marker = restore_marker::decode(value);
  if (!marker) return nullptr;
  return marker->is_frozen() ? frozen_cluster_reason : unfinished_restore_reason;
}

bool is_freeze_marker(const record_bytes& value) {
  const auto marker = restore_marker::decode(value);
  return marker && marker->is_frozen();
}

std::optional<rejection> reject_for_marker(const char* reason, message::Request::Reader request) {
  if (reason == nullptr || request.getType() == capnp::typeId<ImportRecords>()) return std::nullopt;
  return rejection{
      reason == frozen_cluster_reason ? message::Reason::FROZEN : message::Reason::RESTORING,
      reason};
}

bool begins_restore(message::Request::Reader request) {
  return request.getType() == capnp::typeId<ImportRecords>() &&
         request.getBody().getAs<ImportRecords>().isBegin();
}

const service::request_type& import_request_type() {
  // Never destroyed, so that it stays valid while the process exits.
  static const auto& type = *new service::request_type{
      .id = capnp::typeId<ImportRecords>(),
      .request = capnp::Schema::from<ImportRecords>(),
      .reply = {},
      .run = import_records,
      .is_internal = true,
      .keys_of =
          [](capnp::AnyPointer::Reader body) {
            return key_set{.partition = body.getAs<ImportRecords>().getPartition()};
          },
      .label = "the restore of a backup"};
  return type;
}

}  // namespace understudy
