#include "actors/testkit/probe_state.hpp"

#include "runtime/core/calls/receiver_info.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace understudy::detail {

probed_message::probed_message(capnp::StructSchema type, capnp::AnyPointer::Reader body,
                               std::string id, response_handler on_response)
    : type_(type), id_(std::move(id)), on_response_(std::move(on_response)) {
  body_.getRoot<capnp::AnyPointer>().set(body);
}

void probed_message::respond(bool is_done, const std::string& content, const std::string& code) {
  if (!on_response_)
    throw std::logic_error{
        std::string{type_.getShortDisplayName().cStr()} +
        " already has a response; in a simulated cluster, respond inside probe::on()"};

  // Clear the handler first, so that the message counts as answered while the handler runs.
  const auto on_response = std::exchange(on_response_, nullptr);
  on_response(is_done, content, code);
}

void probe_state::receive(const message_ptr& received) {
  messages.push_back(received);
  if (const auto handler = handlers.find(received->type().getProto().getId());
      handler != handlers.end())
    handler->second(received);
}

probe_state::message_ptr probe_state::take(capnp::StructSchema expected) {
  // In a simulated cluster, the message may still be on its way.
  if (wait_until) wait_until([this] { return !messages.empty(); });
  const auto expectation = name + " expected the message " + expected.getShortDisplayName().cStr();
  if (messages.empty()) throw std::runtime_error{expectation + ", but received nothing"};
  auto oldest = messages.front();
  if (oldest->type() != expected)
    throw std::runtime_error{expectation + ", but received " +
                             oldest->type().getShortDisplayName().cStr()};
  messages.pop_front();
  return oldest;
}

std::size_t probe_state::monitor_count() const {
  const auto is_running = [](const auto& each) { return !each.expired(); };
  return static_cast<std::size_t>(std::ranges::count_if(monitors, is_running));
}

void probe_state::end_instance(const instance_end& how) {
  if (monitor_count() == 0) throw std::logic_error{name + " has no monitor"};
  // The callbacks may set monitors on the next instance.
  for (const auto& each : std::exchange(monitors, {}))
    if (const auto running = each.lock()) running->on_end(how);
}

const std::shared_ptr<probe_state>& probe_table::at(const call_address& address) {
  const std::string class_id = address.receiver_class == nullptr ? "" : address.receiver_class;
  auto& found = probes_[{class_id, address.key}];
  if (found) return found;

  // Name the probe for error messages: `ann`, `account` or `account[ann]`.
  std::string name = address.key;
  if (!class_id.empty()) {
    name = class_name(class_id);
    if (!address.key.empty()) name += "[" + address.key + "]";
  }
  found = std::make_shared<probe_state>(probe_state{"the probe of " + name});
  return found;
}

probe_state* probe_table::find_effect(const std::string& class_id) {
  const auto found = probes_.find({class_id, {}});
  return found == probes_.end() ? nullptr : found->second.get();
}

}  // namespace understudy::detail
