#include "runtime/caf/loop_actor.hpp"

namespace understudy {

namespace {

/// Returns the element of a message that consists of exactly one T, and null for any other message.
template <class T>
const T* get_single(const caf::type_erased_tuple& content) {
  return content.match_elements<T>() ? &content.get_as<T>(0) : nullptr;
}

}  // namespace

caf::invoke_message_result loop_actor::consume(caf::mailbox_element& element) {
  if (message_hook_) message_hook_();
  if (!direct_dispatch_) return event_based_actor::consume(element);
  const auto& content = element.content();
  if (const auto* f = get_single<frame>(content))
    receive(*f);
  else if (const auto* work = get_single<task>(content))
    (*work)();
  else
    return event_based_actor::consume(element);
  return caf::invoke_message_result::consumed;
}

void loop_actor::enqueue(caf::mailbox_element_ptr element, caf::execution_unit* unit) {
  event_based_actor::enqueue(std::move(element), loop_ != nullptr ? loop_ : unit);
}

void loop_actor::enqueue(caf::strong_actor_ptr from, caf::message_id id, caf::message content,
                         caf::execution_unit* unit) {
  enqueue(caf::make_mailbox_element(std::move(from), id, {}, std::move(content)), unit);
}

void loop_actor::launch(caf::execution_unit* unit, bool lazy, bool hide) {
  event_based_actor::launch(loop_ != nullptr ? loop_ : unit, lazy, hide);
}

caf::resumable::subtype_t loop_actor::subtype() const {
  return loop_ != nullptr ? resumable::io_actor : resumable::scheduled_actor;
}

}  // namespace understudy
