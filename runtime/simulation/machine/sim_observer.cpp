#include "runtime/simulation/machine/sim_observer.hpp"

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/simulation/world.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>

#include <array>
#include <cstring>

namespace understudy::sim {

namespace {

/// The timeline omits the fields of a larger message, which would not fit a line.
constexpr std::size_t shown_words_max = 24;

/// Returns a text such as `(id = 7)`.
std::string describe_fields(capnp::StructSchema type, capnp::AnyPointer::Reader body) try {
  if (body.targetSize().wordCount > shown_words_max) return "(...)";
  return kj::str(body.getAs<capnp::DynamicStruct>(type)).cStr();
} catch (const kj::Exception&) {
  return "(malformed)";
}

/// Returns a text such as `Work(id = 7) to worker "b"`.
std::string describe_call(const detail::call_request& request) {
  const auto& to = request.to;
  auto receiver = to.receiver_class == nullptr ? "service" : detail::class_name(to.receiver_class);
  if (!to.key.empty()) receiver += " \"" + to.key + "\"";
  if (!request.body) return "a read of " + receiver;
  const auto body = request.body->getRoot<capnp::AnyPointer>().asReader();
  return request.type.getShortDisplayName().cStr() + describe_fields(request.type, body) + " to " +
         receiver;
}

/// Returns the outcome as text. Shows the fields of a reply that is short and of a known type.
std::string describe_outcome(capnp::StructSchema reply_type, const call_outcome& result) {
  switch (result.kind) {
    case outcome_kind::rejected: return "rejected: " + result.text;
    case outcome_kind::unknown: return "unknown: " + result.text;
    case outcome_kind::accepted: return "accepted";
    case outcome_kind::cancelled: return "cancelled: " + result.text;
    case outcome_kind::done: break;
  }

  std::array<capnp::word, shown_words_max> words{};
  const bool has_reply = reply_type != capnp::StructSchema{} && !result.reply.empty();
  if (!has_reply || result.reply.size() > sizeof words) return "done";

  // Copy the reply, because the reader needs aligned words.
  std::memcpy(static_cast<void*>(words.data()), result.reply.data(), result.reply.size());
  try {
    capnp::FlatArrayMessageReader reply{kj::arrayPtr(words.data(), words.size())};
    return "done " + describe_fields(reply_type, reply.getRoot<capnp::AnyPointer>());
  } catch (const kj::Exception&) {
    return "done (malformed)";
  }
}

}  // namespace

std::shared_ptr<incarnation> observer_port::live_process() const {
  auto process = incarnation_.lock();
  return process && process->alive ? process : nullptr;
}

void observer_port::on_actor_started(const std::string& name, const caf::actor& actor) {
  actors_[name] = actor.address();
  actor->attach_functor(
      [self = shared_from_this(), name, address = actor.address()](const caf::error& reason) {
        self->on_actor_ended(name, address, reason);
      });
}

void observer_port::on_actor_ended(const std::string& name, const caf::actor_addr& actor,
                                   const caf::error& reason) {
  // A replacement may have registered under the same name already.
  if (const auto found = actors_.find(name); found != actors_.end() && found->second == actor)
    actors_.erase(found);

  // A normal exit, a shutdown and a kill are no failures of the application.
  const auto process = live_process();
  const bool has_failed =
      reason && reason != caf::exit_reason::kill && reason != caf::exit_reason::user_shutdown;
  if (process && has_failed)
    on_exception("the actor " + name, exit_reason_text(process->sim->system(), reason));
}

void observer_port::on_exception(const std::string& source, const std::string& cause) {
  const auto process = live_process();
  if (!process) return;
  if (const auto& report = process->sim->options().on_failure)
    report(source + " on " + process->name + " has failed: " + cause);
}

std::function<void(const call_outcome&)> observer_port::trace_call(
    std::string_view caller, const detail::call_request& request) {
  // The number ties the line of the call to the later line of its outcome.
  ++call_count_;
  auto label = fmt::format("call {} of {}: ", call_count_, caller);
  log_call(label + describe_call(request));
  return [self = shared_from_this(), label = std::move(label),
          reply_type = request.reply](const call_outcome& result) {
    self->log_call(label + describe_outcome(reply_type, result));
  };
}

void observer_port::log_call(std::string line) const {
  if (const auto process = live_process())
    process->sim->log(*process, severity::debug, std::move(line), /*is_call=*/true);
}

}  // namespace understudy::sim
