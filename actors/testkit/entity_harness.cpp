#include "actors/testkit/entity_harness.hpp"

#include "runtime/entity/stored_record.hpp"
#include "runtime/service/execute.hpp"

#include <algorithm>
#include <stdexcept>

#include "messages/empty.capnp.h"

namespace understudy::detail {

namespace {

capnp::AnyPointer::Reader body_of(const outgoing_message& message) {
  return message.body->getRoot<capnp::AnyPointer>().asReader();
}

/// Converts the current exception of a handler. Unlike a node, the harness shows the text of a bug.
rejection rejection_for_test() {
  auto cause = rejection_from_exception();
  if (cause.reason == message::Reason::MALFORMED) cause.reason = message::Reason::INTERNAL_ERROR;
  return cause;
}

/// Fails the test where a cluster would store a dead letter.
[[noreturn]] void fail_as_dead_letter(const std::string& subject, capnp::StructSchema type,
                                      const std::string& reason) {
  throw std::runtime_error{subject + " " + type.getShortDisplayName().cStr() +
                           " would become a dead letter: " + reason};
}

}  // namespace

entity_harness::entity_harness(receiver_info entity, std::string key)
    : entity_(std::move(entity)), key_(std::move(key)) {
  check_entity_key(key_);
}

std::shared_ptr<call_state> entity_harness::call(std::uint64_t type,
                                                 capnp::AnyPointer::Reader body) {
  auto result = std::make_shared<call_state>([](call_state&) {});
  try {
    result->complete({.kind = outcome_kind::done, .reply = run(*entity_.find(type), body)});
  } catch (...) {
    const auto cause = rejection_for_test();
    result->complete({outcome_kind::rejected, cause.reason, cause.text});
  }
  settle();
  return result;
}

void entity_harness::advance(std::chrono::milliseconds length) {
  const auto end_ms = now_ms_ + length.count();
  const auto firings_per_instant_max = 100'000 + timers_.size();
  for (std::size_t firings = 0; !timers_.empty(); ++firings) {
    const auto next = std::ranges::min_element(timers_, {}, [](const auto& each) {
      return std::pair{each.second.message->due_ms, each.second.order};
    });
    if (next->second.message->due_ms > end_ms) break;
    const auto timer = timers_.extract(next).mapped().message;
    if (timer->due_ms > now_ms_) firings = 0;
    if (firings > firings_per_instant_max)
      throw std::runtime_error{std::string{"the timer "} +
                               timer->type.getShortDisplayName().cStr() +
                               " keeps setting itself without a delay"};
    now_ms_ = std::max(now_ms_, timer->due_ms);
    try {
      run(*entity_.find(timer->type.getProto().getId()), body_of(*timer));
    } catch (...) {
      fail_as_dead_letter("the timer", timer->type, rejection_from_exception().text);
    }
    settle();
  }
  now_ms_ = end_ms;
}

capnp::AnyPointer::Reader entity_harness::state() {
  auto copy = returned_states_.emplace_back(64).getRoot<capnp::AnyPointer>();
  if (state_) copy.set(*entities::stored_record<capnp::AnyPointer>{*state_});
  return copy.asReader();
}

std::string entity_harness::run(const handler_info& handler, capnp::AnyPointer::Reader body,
                                answer_input answer) {
  capnp::MallocMessageBuilder reply{64};
  invocation call{key_, now_ms_, body, reply, answer};
  if (state_) call.state.load(*state_);
  handler.run(call);
  for (const auto& each : call.outgoing) check(each);
  auto edited = call.state.edited_bytes();
  check_result_size(handler, call, edited ? edited->size() : 0);
  if (edited || call.state.was_erased()) state_ = std::move(edited);
  for (auto& each : call.outgoing) dispatch(std::make_shared<outgoing_message>(std::move(each)));
  return to_bytes(reply);
}

void entity_harness::check(const outgoing_message& message) const {
  if (message.receiver_class != nullptr) {
    if (!message.is_for_effect) check_entity_key(message.key);
  } else {
    check_timer(entity_, message);
  }
}

void entity_harness::dispatch(const message_ptr& message) {
  const auto type = message->type.getProto().getId();
  const auto number = ++message_count_;
  if (message->receiver_class == nullptr) {
    timers_.erase({type, message->key});
    if (message->body) timers_[{type, message->key}] = {number, message};
  } else if (message->receiver_class == entity_.class_id && message->key == key_) {
    deliveries_.push_back([this, message, type] {
      std::string reply;
      try {
        reply = run(*entity_.find(type), body_of(*message));
      } catch (...) {
        const auto cause = rejection_for_test();
        return on_response(message, false, cause.text,
                           cause.reason == message::Reason::INTERNAL_ERROR);
      }
      on_response(message, true, reply);
    });
  } else {
    deliveries_.push_back([this, message, number] {
      probes_.at({message->receiver_class, message->key})
          ->receive(std::make_shared<probed_message>(
              message->type, body_of(*message), "alone-" + std::to_string(number),
              [this, message](bool is_done, const std::string& content) {
                on_response(message, is_done, content);
              }));
    });
  }
}

void entity_harness::on_response(const message_ptr& sent, bool is_done, const std::string& content,
                                 bool has_internal_error) {
  const auto* handler = entity_.find(sent->type.getProto().getId(), /*is_answer=*/true);
  if (handler == nullptr && !is_done)
    fail_as_dead_letter("without an answer handler, the rejected message", sent->type, content);
  if (handler == nullptr) return;
  deliveries_.push_back([this, sent, handler, is_done, content, has_internal_error] {
    const bool has_reply = is_done && handler->reply != capnp::Schema::from<message::Empty>();
    const entities::stored_record<capnp::AnyPointer> reply{has_reply ? record_bytes{content}
                                                                     : std::nullopt};
    try {
      run(*handler, body_of(*sent),
          {sent->key, is_done, *reply, is_done ? std::string_view{} : content, has_internal_error});
    } catch (...) {
      fail_as_dead_letter("the answer to", sent->type, rejection_from_exception().text);
    }
  });
  settle();
}

void entity_harness::settle() {
  if (std::exchange(is_settling_, true)) return;
  const auto done = kj::defer([this] { is_settling_ = false; });
  constexpr unsigned deliveries_max = 1'000'000;
  for (unsigned count = 0; !deliveries_.empty(); ++count) {
    if (count == deliveries_max) throw std::runtime_error{"the entity sends messages without end"};
    const auto next = std::move(deliveries_.front());
    deliveries_.pop_front();
    next();
  }
}

}  // namespace understudy::detail
