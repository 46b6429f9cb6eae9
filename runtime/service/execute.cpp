#include "runtime/service/execute.hpp"

#include "runtime/state/state.hpp"

#include <kj/exception.h>

#include <exception>
#include <utility>

namespace us {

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

std::string outcome_too_long(std::size_t bytes, std::size_t most) {
  return "it would change and answer " + std::to_string(bytes) + " bytes; at most " +
         std::to_string(most) + " fit into a message";
}

executed execute(const service& of, message::Request::Reader request, record_view& records,
                 busy_heartbeat& loop, std::size_t reply_max) {
  const auto* type = of.find(request.getType());
  if (type == nullptr)
    return {
        {},
        rejection{message::Reason::UNKNOWN_TYPE, "service " + of.name() + " has no such request"}};
  try {
    const loop_work now{loop, type->label};
    small_message_builder reply;
    type->run(records, request.getBody(), reply);
    auto bytes = to_bytes(reply);
    if (bytes.size() <= reply_max) return {std::move(bytes)};
    return {{}, rejection{message::Reason::FAILED, outcome_too_long(bytes.size(), reply_max)}};
  } catch (...) {
    return {{}, rejection_from_exception()};
  }
}

periodic_task_result execute(const service::periodic_task& work, record_view& records, busy_heartbeat& loop) {
  try {
    const loop_work now{loop, work.label};
    return {work.run(records)};
  } catch (...) {
    return {false, rejection_from_exception()};
  }
}

}  // namespace us
