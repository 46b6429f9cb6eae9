#pragma once
/// Runs one request handler or periodic task on a record_view. All replication patterns use these
/// functions, so exceptions and unknown request types are treated identically everywhere.
///
/// The view collects the changes to the records. The caller keeps the changes on success, and must
/// discard the changes after a rejection.
///
/// An access to a record that the request has not declared, or that belongs to another partition,
/// is a rejection too, because the record would seem not to exist. So is a write to a reserved key,
/// and a handler that exceeds its limits (request_budget.hpp).
///
/// If a handler throws, the request is rejected. An exception other than `rejected` or
/// `unavailable` is an internal error, whose text goes to the log and not to the client. One
/// exception type, `state_failure`, propagates to the caller instead. That type means that the
/// record store is unreadable and the replica must be reopened.

#include <understudy/service.hpp>

#include "runtime/core/calls/request_budget.hpp"
#include "runtime/core/calls/running_work.hpp"

#include <cstddef>
#include <optional>
#include <string>

#include "messages/request.capnp.h"

namespace understudy {

struct node_context;

/// Tells a client why a request was not executed.
struct rejection {
  message::Reason reason = message::Reason::NONE;
  std::string text;
  std::string code = {};  ///< See rejected::code().
};

/// Makes execute() reject a request with a result of rejection_from_handler(). Thrown by a handler
/// that runs other handlers, so that an internal error names the inner handler.
struct inner_rejection : rejected {
  explicit inner_rejection(const rejection& cause)
      : rejected(cause.text, cause.code), reason(cause.reason) {}
  message::Reason reason;
};

/// Throws unknown_field_error if the request `body` sets a field that `schema` lacks
/// (unknown_fields.hpp). If clients may send the type, also rejects NaN and infinities as
/// malformed.
void check_request(capnp::StructSchema schema, capnp::AnyPointer::Reader body, bool is_public);
void check_request(capnp::StructSchema schema, capnp::AnyStruct::Reader body, bool is_public);

struct execution_result {
  std::string reply;  ///< The reply as a Cap'n Proto stream message; empty if `error` is set.
  std::optional<rejection> error = {};
  /// If not empty, the message has two segments, and `reply` lacks the second. That segment is part
  /// of a large record, which the handler has passed to Orphanage::referenceExternalData().
  pinned_bytes tail = {};
};

/// Runs the handler of `request`. Rejects the request if its type or a field is unknown, the
/// handler throws or writes outside the partition of `records`, or the handler exceeds `limits`.
/// Also rejects a request that is parked (parking.hpp).
/// The heartbeats of `node` continue while the handler blocks the event loop.
execution_result execute(const service& target, message::Request::Reader request,
                         record_view& records, const node_context& node,
                         const request_limits& limits);

struct periodic_task_result {
  bool has_more = false;  ///< True if the task has more work and should run again soon.
  std::optional<rejection> error = {};
  bool has_run =
      false;  ///< False if the run has failed or was skipped, and so has changed nothing.
};
/// Runs a periodic task of `target` once. An exception from the task, a write outside the
/// partition of `records`, or changes of more than `bytes_max` bytes are returned as a rejection.
/// Skips the task during a restore, and while it is parked.
periodic_task_result execute(const service& target, const service::periodic_task& periodic,
                             record_view& records, const node_context& node, std::size_t bytes_max);

/// Returns a text such as `the key "bob" belongs to partition 3, not to partition 1`, for a record
/// that `partition` does not own.
std::string foreign_key_message(const service& target, std::string_view stored_key,
                                const partition_id& partition);

/// Cuts the text of a rejection to `size` bytes, because it is cached and sent outside the
/// request's budget.
std::string cut_rejection_text(std::string_view text, std::size_t size = 4096);

/// Converts the current exception into a rejection with the exception's text. Must be called from a
/// catch block. Rethrows state_failure.
rejection rejection_from_exception();

/// Converts the current exception, which `handler` has thrown, into a rejection for the client.
/// Reports an internal error to `node`, and replaces its text. A kj::Exception is an internal error
/// too, unless `request` cannot be read as `schema`. Must be called from a catch block. Rethrows
/// state_failure.
rejection rejection_from_handler(const node_context& node, const std::string& handler,
                                 capnp::StructSchema schema = {},
                                 capnp::AnyPointer::Reader request = {});

}  // namespace understudy
