#pragma once
/// Test probes, as in Akka's TestKit: a probe stands behind a `ref`, records the messages that the
/// code under test sends there, and lets the test respond. Get a probe from `alone::probe()` or
/// `simulated_cluster::probe()`. Link with `understudy::testkit`.

#include <understudy/caller.hpp>
#include <understudy/service.hpp>

#include "actors/testkit/printers.hpp"
#include "actors/testkit/probe_state.hpp"

#include <memory>
#include <stdexcept>
#include <string>

namespace understudy {

/// One message that a probe has received. All copies refer to the same message.
template <class Message, class Reply>
class probed {
 public:
  /// @internal Wraps `message`.
  explicit probed(std::shared_ptr<detail::probed_message> message) : message_(std::move(message)) {}

  /// Returns the message.
  owned_reader<Message> request() const { return message_->body().template getAs<Message>(); }
  /// Returns the value that effect::id() has for this message.
  std::string id() const { return message_->id(); }
  /// Returns the value of effect::sequence_number(), or 0 unless the receiver declares `in_order`.
  std::uint64_t sequence_number() const { return message_->sequence_number; }
  /// Returns true if the entity in `alone` has cancelled this request to a handler with a
  /// responder. The entity has then received an abandoned answer, and a later response is dropped.
  bool cancelled() const { return message_->is_cancelled; }
  /// Accepts the message with the reply that `fill(Reply::Builder)` writes. In `alone`, the sender
  /// handles the response before this function returns.
  /// @throws std::logic_error if the message already has a response.
  template <class Fill = detail::no_fill>
  void reply(Fill fill = {}) const {
    capnp::MallocMessageBuilder built{64};
    fill(built.initRoot<Reply>());
    message_->respond(true, to_bytes(built));
  }
  /// Rejects the message, as if the receiver had thrown `rejected{text, code}`. See reply().
  void reject(const std::string& text, const std::string& code = {}) const {
    message_->respond(false, text, detail::checked_error_code(code));
  }
  /// Fails this attempt of an effect, as if the effect had thrown std::runtime_error. In `alone`,
  /// the probe receives the next attempt at once, unless the effect has reached its limit. In a
  /// simulated cluster, throws that exception, so call the function inside probe::on().
  void fail(const std::string& text) const {
    if (!message_->on_failure) throw std::runtime_error{text};
    message_->close();
    message_->on_failure(text);
  }

 private:
  std::shared_ptr<detail::probed_message> message_;
};

/// A stand-in for one receiver of the class `T`. All copies refer to the same probe.
template <class T>
class probe {
 public:
  /// @internal Wraps `state`.
  explicit probe(std::shared_ptr<detail::probe_state> state) : state_(std::move(state)) {}

  /// Removes and returns the oldest received message. In a simulated cluster, first advances
  /// virtual time by up to 10 s until a message has arrived.
  /// @throws std::runtime_error if there is no message, or if the oldest message has another type.
  template <class Message, class Reply = detail::reply_of<T, Message>>
  probed<Message, Reply> expect() const {
    return probed<Message, Reply>{state_->take(capnp::Schema::from<Message>())};
  }
  /// Calls `f(probed<Message, Reply>)` for each further message of the type `Message`, as soon as
  /// the message arrives. If `f` does not respond, the probe accepts the message with a default
  /// reply. The message remains available to expect(). In a simulated cluster, an exception from
  /// `f` is a failed attempt of the effect.
  template <class Message, class Reply = detail::reply_of<T, Message>, class F>
  void on(F f) const {
    detail::refuse_coroutine<F, const probed<Message, Reply>&>();
    state_->handlers[capnp::typeId<Message>()] = [f = std::move(f)](const auto& message) mutable {
      const probed<Message, Reply> received{message};
      f(received);
      if (!message->has_response()) received.reply();
    };
  }
  /// Returns the number of received messages that expect() has not removed.
  std::size_t size() const { return state_->messages.size(); }
  /// Returns true if size() is 0.
  bool empty() const { return state_->messages.empty(); }

  /// For an entity that a plain actor in `alone` watches: notifies the watches of the state that
  /// `fill(State::Builder)` writes. `publish<Query>(fill)` notifies the watches of that query of
  /// the reply that `fill(Reply::Builder)` writes.
  /// @throws std::logic_error if the actor has started no such watch.
  template <class Query = void, class Fill>
  void publish(Fill fill) const {
    capnp::MallocMessageBuilder built{64};
    std::uint64_t query = 0;
    if constexpr (std::is_void_v<Query>) {
      fill(built.initRoot<typename T::state_type>());
    } else {
      fill(built.initRoot<detail::reply_of<T, Query>>());
      query = capnp::typeId<Query>();
    }
    const auto notify = state_->publish[query];
    if (!notify) throw std::logic_error{state_->name + " has no watcher of this state or query"};
    notify(to_bytes(built));
  }

  /// For an actor that a plain actor in `alone` monitors: completes the monitors, as in
  /// `end_instance({end_reason::failed, "no database"})`. The probe then stands for the next
  /// instance.
  /// @throws std::logic_error if no monitor is running.
  void end_instance(const instance_end& how = {}) const { state_->end_instance(how); }
  /// Returns the number of running monitors of this receiver.
  std::size_t monitor_count() const { return state_->monitor_count(); }

 private:
  std::shared_ptr<detail::probe_state> state_;
};

}  // namespace understudy
