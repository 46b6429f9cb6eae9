#include "runtime/service/execute.hpp"

#include "runtime/storage/state/state.hpp"

#include <kj/exception.h>

#include <exception>
#include <utility>

namespace understudy {

rejection rejection_from_exception() {
  try {
    throw;
  } catch (const state_failure&) {
    throw;
  } catch (const kj::Exception& e) {
    return {message::Reason::MALFORMED, e.getDescription().cStr()};
  } catch (const std::exception& e) {
    return {message::Reason::FAILED, e.what()};
  }
}

std::string too_large_message(std::size_t bytes, std::size_t bytes_max) {
  return "request too large: its changes and reply take " + std::to_string(bytes) +
         " bytes; at most " + std::to_string(bytes_max) + " fit into a message";
}

execution_result execute(const service& target, message::Request::Reader request,
                         record_view& records, busy_heartbeat& heartbeat, std::size_t reply_max) {
  const auto* type = target.find(request.getType());
  if (type == nullptr)
    return {{},
            rejection{message::Reason::UNKNOWN_TYPE,
                      "service " + target.name() + " has no such request"}};
  try {
    const handler_scope scope{heartbeat, type->label};
    small_message_builder reply;
    type->run(records, request.getBody(), reply);
    auto bytes = to_bytes(reply);
    if (bytes.size() <= reply_max) return {std::move(bytes)};
    return {{}, rejection{message::Reason::FAILED, too_large_message(bytes.size(), reply_max)}};
  } catch (...) {
    return {{}, rejection_from_exception()};
  }
}

periodic_task_result execute(const service::periodic_task& periodic, record_view& records,
                             busy_heartbeat& heartbeat) {
  try {
    const handler_scope scope{heartbeat, periodic.label};
    return {periodic.run(records)};
  } catch (...) {
    return {false, rejection_from_exception()};
  }
}

}  // namespace understudy
