#pragma once
/// The built-in request message::ImportRecords, with which a restore fills one partition.
///
/// A restore first stores a marker record in each partition, and erases the markers only after all
/// partitions are loaded. The marker is replicated and durable like any other record:
///
///   empty --begin--> loading --seal--> loaded --finish--> occupied, or empty
///                     ^   | write        |
///                     '---'<---begin-----'      `begin` erases the records of an earlier attempt
///
/// While a partition has a marker, the partition executes no other request and no periodic task.
/// Clients therefore never see half of a backup, and no message between entities is delivered
/// before its sender and its receiver are complete. Every step is safe to repeat.

#include "runtime/service/execute.hpp"

#include <optional>
#include <string_view>

namespace understudy {

/// The stored key of the marker. The key is the same in all partitions.
inline constexpr std::string_view restore_marker_key{"\0.restore\0", 10};

/// The text of the rejections by a partition with a marker, and the partition's reason in the
/// status.
inline constexpr const char* unfinished_restore_reason =
    "a restore has not finished: wait for `restore`, or run it again if it was interrupted";

/// Returns true if `value`, the record at restore_marker_key, exists and is a marker. execute()
/// rejects every other request that writes this key.
bool is_restore_marker(const record_bytes& value);

/// Returns the rejection of `request` by a partition that has a marker, or nullopt if the request
/// is a step of a restore.
std::optional<rejection> reject_during_restore(message::Request::Reader request);

/// Returns the handler of message::ImportRecords, which every service has.
const service::request_type& import_request_type();

}  // namespace understudy
