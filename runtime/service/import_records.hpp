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
///
/// `backup --freeze` stops the partitions of the old cluster with a marker of another kind, which
/// only `unfreeze` erases. For a restore, a frozen partition is occupied.

#include "runtime/service/execute.hpp"

#include <optional>
#include <string_view>

namespace understudy {

/// The stored key of the marker. The key is the same in all partitions.
inline constexpr std::string_view restore_marker_key{"\0.restore\0", 10};

// The texts of the rejections by a partition with a marker, and the partition's reasons in the
// status.
inline constexpr char unfinished_restore_reason[] =
    "a restore has not finished: wait for `restore`, or run it again if it was interrupted";
inline constexpr char frozen_cluster_reason[] =
    "`backup --freeze` has frozen the cluster: use the new cluster, or run `backup --unfreeze`";

/// Returns one of the two reasons above if `value`, the record at restore_marker_key, exists and is
/// a marker. Otherwise returns null. execute() rejects every other request that writes this key.
const char* marker_reason(const record_bytes& value);

/// Returns true if `value`, the record at restore_marker_key, is the marker of a frozen partition.
bool is_freeze_marker(const record_bytes& value);

/// Returns the rejection of `request` by a partition whose marker_reason() is `reason`. Returns
/// nullopt if `reason` is null, or if the request is an ImportRecords.
std::optional<rejection> reject_for_marker(const char* reason, message::Request::Reader request);

/// Returns true if `request`, which has been executed, is the step `begin` of a restore.
bool begins_restore(message::Request::Reader request);

/// Returns the handler of message::ImportRecords, which every service has.
const service::request_type& import_request_type();

}  // namespace understudy
