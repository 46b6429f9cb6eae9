#include "runtime/caf/loop_actor.hpp"

namespace understudy {

namespace {

/// Returns the element of a message that consists of exactly one T, and null for any other message.
template <class T, class Content>
const T* get_single(const Content& content) {
  return content.template match_elements<T>() ? &content.template get_as<T>(0) : nullptr;
}

bool is_kill(caf::mailbox_element& element) {
  const auto* exit = get_single<caf::exit_msg>(element.content());
  return exit != nullptr && exit->reason == caf::exit_reason::kill;
}

}  // namespace

template <class Content>
bool loop_actor::dispatch_directly(const Content& content) {
  if (!direct_dispatch_) return false;
  if (const auto* f = get_single<frame>(content))
    receive(*f);
  else if (const auto* work = get_single<task>(content))
    (*work)();
  else
    return false;
  return true;
}

void loop_actor::launch(actor_loop* unit, bool lazy, bool hide) {
  event_based_actor::launch(loop_ != nullptr ? loop_ : unit, lazy, hide);
}

caf::resumable::subtype_t loop_actor::subtype() const noexcept {
  return loop_ != nullptr ? resumable::io_actor : resumable::scheduled_actor;
}

#if UNDERSTUDY_CAF_1

/// consume() is not virtual, so frames and tasks arrive as messages that the behavior has not
/// matched.
void loop_actor::set_direct_dispatch(bool enabled) {
  if (std::exchange(direct_dispatch_, enabled) || !enabled || getf(is_shutting_down_flag)) return;
  set_default_handler([this](caf::scheduled_actor* self, caf::message& content) {
    return dispatch_directly(content) ? caf::skippable_result{caf::delegated<caf::message>{}}
                                      : caf::print_and_drop(self, content);
  });
}

bool loop_actor::enqueue(caf::mailbox_element_ptr element, actor_loop* unit) {
  return event_based_actor::enqueue(std::move(element), loop_ != nullptr ? loop_ : unit);
}

/// With an interceptor, lets CAF handle one message at a time.
caf::resumable::resume_result loop_actor::resume(actor_loop* unit, std::size_t messages_max) {
  if (!interceptor_) return event_based_actor::resume(unit, messages_max);
  if (!activate(unit)) return done;
  for (; messages_max > 0; --messages_max) {
    auto* next = mailbox().peek(caf::make_message_id());
    if (next == nullptr && mailbox().try_block()) return awaiting_message;
    if (next == nullptr) continue;
    std::optional<resume_result> result;
    auto handle = [&] { result = event_based_actor::resume(unit, 1); };
    is_kill(*next) ? handle() : interceptor_(handle);
    if (!result) (void)mailbox().pop_front();
    if (result.value_or(resume_later) != resume_later) return *result;
  }
  return resume_later;
}

#else

void loop_actor::set_direct_dispatch(bool enabled) {
  direct_dispatch_ = enabled;
}

void loop_actor::enqueue(caf::mailbox_element_ptr element, actor_loop* unit) {
  event_based_actor::enqueue(std::move(element), loop_ != nullptr ? loop_ : unit);
}

void loop_actor::enqueue(caf::strong_actor_ptr from, caf::message_id id, caf::message content,
                         actor_loop* unit) {
  enqueue(caf::make_mailbox_element(std::move(from), id, {}, std::move(content)), unit);
}

caf::invoke_message_result loop_actor::consume(caf::mailbox_element& element) {
  auto result = caf::invoke_message_result::consumed;
  auto handle = [&] {
    if (!dispatch_directly(element.content())) result = event_based_actor::consume(element);
  };
  interceptor_ && !is_kill(element) ? interceptor_(handle) : handle();
  return result;
}

#endif

}  // namespace understudy
