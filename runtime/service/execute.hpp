#pragma once
/// Runs the handler of one request, or an upkeep, over the records that a pattern gives it. All
/// patterns execute here, so that an exception or an unknown request means the same everywhere.
///
/// The caller keeps what `records` has noted of changes, or drops it when the request was refused.
/// Throws state_failure only: the records cannot be read, so the replica has to be opened anew.

#include <understudy/service.hpp>

#include "runtime/ports/busy_heartbeat.hpp"

#include <cstddef>
#include <optional>
#include <string>

#include "messages/request.capnp.h"

namespace understudy {

/// Why a request was not executed.
struct rejection {
  message::Reason reason = message::Reason::NONE;
  std::string text;
};

struct execution_result {
  std::string reply;  ///< Cap'n Proto stream message
  std::optional<rejection> error = {};
};

/// `reply_max`: in bytes; a request with a longer reply is refused.
execution_result execute(const service& target, message::Request::Reader request,
                         record_view& records, busy_heartbeat& heartbeat, std::size_t reply_max);

struct periodic_task_result {
  bool has_more = false;  ///< there is more to do now
  std::optional<rejection> error = {};
};
periodic_task_result execute(const service::periodic_task& periodic, record_view& records,
                             busy_heartbeat& heartbeat);

/// What the exception that is being handled means for its request. Throws state_failure on.
rejection rejection_from_exception();

/// Why a request is refused whose outcome would not fit into a message.
std::string too_large_message(std::size_t bytes, std::size_t bytes_max);

}  // namespace understudy
