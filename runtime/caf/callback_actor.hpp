#pragma once
/// Exchanges CAF messages with ordinary CAF actors, from code that is no such actor.

#include "runtime/caf/caf_message.hpp"

#include <caf/actor.hpp>
#include <caf/message_id.hpp>

#include <chrono>
#include <functional>

namespace understudy {

/// A CAF message with its envelope.
struct caf_mail {
  caf::strong_actor_ptr sender;
  caf::message_id id;
  caf::message content;
  caf::strong_actor_ptr receiver = nullptr;  ///< Set only by make_callback_actor().
};

/// Returns an actor without a mailbox, which passes each message to `f` on the sender's thread.
/// A sender's messages thus keep their order even across several such actors. The actor needs no
/// shutdown: it is destroyed with its last handle.
caf::actor make_callback_actor(caf::actor_system& system, std::function<void(caf_mail)> f);

/// Ends a result of make_callback_actor() for `reason`, which notifies its monitors and links. It
/// still passes on its messages. Does nothing the second time.
void exit_callback_actor(const caf::actor& ended, caf::error reason);

/// For how long the messages between the event loop and CAF's workers may gather, so that they
/// share one wake-up of a thread. With its cold caches, a wake-up costs about 1 % of this time.
inline constexpr std::chrono::milliseconds mail_batch_length{1};

/// Puts `mail` into the mailbox of `to`. Does nothing if `to` is null. Thread-safe.
///
/// If `batching_loop` is not null, an idle receiver wakes only at the end of an iteration of that
/// loop in which no further such mail has followed, or after `mail_batch_length`.
void send_mail(const caf::strong_actor_ptr& to, caf_mail mail, actor_loop* batching_loop = nullptr);

/// Returns the id for the request of a sender that has only one open. Any number but 0 would do.
inline caf::message_id only_request_id() {
  return caf::make_message_id(std::uint64_t{1});
}

/// Receives the response to a request, on the thread that responds.
using response_callback = shared_function<void(const caf::message&)>;

/// Sends `request` to the actor `to`, and calls `on_response` exactly once. If
/// the actor has ended, or drops the request, the response is `sec::request_receiver_down`.
void ask_caf_actor(caf::actor_system& system, const caf::actor_addr& to, caf::message request,
                   response_callback on_response);

/// Returns a request that CAF itself answers, for any event-based actor, in the mailbox's order.
caf::message make_ping();
/// Returns true if `pong`, the response to a ping, shows that the actor has ended.
inline bool shows_end_of_actor(const caf::message& pong) {
  return pong.match_elements<caf::error>();
}

/// Makes the exit reason of `unstarted` carry the text of its exception, as in CAF 1.x. Returns it.
caf::actor keep_exception_text(caf::actor unstarted);

/// Returns the call_error for a call that is not done. A CAF actor that passes the error on also
/// passes on whether a retry can succeed.
caf::error error_of_outcome(const call_outcome& ended);
/// Returns the outcome of a request to which a CAF actor has responded with `error`. An error of
/// the application is a rejection. CAF's own errors, such as those for an exception or a timeout,
/// leave the outcome unknown.
call_outcome outcome_of_error(caf::actor_system& system, const caf::error& error);

}  // namespace understudy
