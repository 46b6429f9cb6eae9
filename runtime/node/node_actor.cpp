// An actor receives three kinds of messages, which serve() dispatches: a *task* is a function to
// run, such as that of a timer; a *local message* is a struct from the same node; a *frame* is a
// Cap'n Proto message from any node.
//
// ask() is a request with one reply. send_request() registers a key for that reply alone, and
// finish_request() releases the key when the reply arrives, or the time is up.
//
// The *inspector* exists only in a simulation. It checks the invariants of the replicas after each
// event, and checks that each *backlog*, which is a queue of an actor, empties in the end.

#include "runtime/node/node_actor.hpp"

#include "runtime/core/config/variables.hpp"
#include "runtime/core/ensure.hpp"

#include <bit>
#include <utility>

namespace understudy {

node_actor::node_actor(caf::actor_config& config, node_ptr node)
    : loop_actor(config, node->ports.loop), node_(std::move(node)) {
  set_exception_handler([this](std::exception_ptr& thrown) { return on_exception(thrown); });
  inspect_backlog("pending asks", [this] { return requests_.size(); });
}

node_actor::~node_actor() = default;

caf::error node_actor::on_exception(const std::exception_ptr& thrown) {
  // A broken invariant is logged as a kind of its own, because it is a bug of the framework.
  std::string text = "unknown exception";
  const char* kind = "exception";
  try {
    std::rethrow_exception(thrown);
  } catch (const std::exception& e) {
    text = conceal_secrets(e.what());
    if (dynamic_cast<const invariant_violation*>(&e) != nullptr) kind = "invariant";
  } catch (...) {  // Keep the default text.
  }
  node_->ports.log->write(severity::error, "actor_failed",
                          {{"actor", name()}, {"reason", text}, {"kind", kind}});
  return caf::make_error(caf::sec::runtime_error, std::move(text));
}

void node_actor::after_poll(std::function<void()> f) {
  // A simulation has no sockets to poll, so use the shortest possible timer.
  if (node_->ports.loop == nullptr) {
    after(duration{1}, std::move(f));
    return;
  }
  post_after_poll(*node_->ports.loop, handle(), task{[this, f = std::move(f)] { defer(f); }});
}

void node_actor::fail(std::string reason) {
  quit(caf::make_error(caf::sec::runtime_error, std::move(reason)));
}

void node_actor::quit(caf::error reason) {
  if (guest_phase_ == guest_phase::none) return loop_actor::quit(std::move(reason));
  if (!will_end()) end_in_next_message([this, reason] { loop_actor::quit(reason); });
}

void node_actor::run_as_message(kj::FunctionParam<void()> handle_message) {
  const caf::strong_actor_ptr keep_alive{ctrl()};
  guest_phase_ = guest_phase::running;
  try {
    intercept(std::move(handle_message));
  } catch (...) {
    end_in_next_message([thrown = std::current_exception()] { std::rethrow_exception(thrown); });
  }
  if (!will_end()) guest_phase_ = guest_phase::none;
}

/// CAF ends an actor only after one of its own messages. Whichever comes next thus runs `end`, in
/// place of its handler.
void node_actor::end_in_next_message(const std::function<void()>& end) {
  guest_phase_ = guest_phase::ending;
  become([end](const task&) { end(); }, [end](const local_message&) { end(); },
         [end](const frame&) { end(); });
  set_exit_handler([end](const caf::exit_msg&) { end(); });
  defer([] {});
}

void node_actor::set_stop_handler(std::function<void()> f) {
  // CAF ends the actor at a kill, without calling this handler.
  set_exit_handler([this, f = std::move(f)](const caf::exit_msg&) {
    if (stopping_) return;
    stopping_ = true;
    intercept([&] { f(); });
  });
}

void node_actor::on_exit() {
  guest_phase_ = guest_phase::ending;
  // An actor with pending requests is still registered, so handle() is safe to call.
  for (const auto& each : std::exchange(requests_, {}))
    node_->registry->remove(each.first, handle());
  // The pending timers must not keep the actor alive.
  if (const auto anchor = timer_anchor_.lock()) *anchor = nullptr;

  // An actor that has ended should soon be destroyed, which also removes its backlogs. This backlog
  // is never empty, so a simulation finds an actor that some reference keeps alive.
  backlogs_.clear();
  inspect_backlog(std::string{"ended actor "} + name(), [] { return 1; });
}

/// Returns the one handle of this actor that all pending timers share. The timers keep the actor
/// alive through it, until on_exit() clears it.
std::shared_ptr<caf::actor> node_actor::timer_anchor() {
  auto anchor = timer_anchor_.lock();
  if (!anchor) {
    anchor = std::make_shared<caf::actor>(handle());
    timer_anchor_ = anchor;
  }
  return anchor;
}

void node_actor::inspect_backlog(std::string_view what, std::function<std::size_t()> size) {
  if (auto gauge = node_->inspect_backlog(what, std::move(size)))
    backlogs_.push_back(std::move(gauge));
}

/// Returns a new address for the reply to one ask(). The keys start at a random number, so that a
/// late reply to an earlier actor matches none. Halving leaves room to count up.
actor_key node_actor::next_reply_key() {
  if (last_reply_key_.is_none()) last_reply_key_ = {node_->ports.random->next() / 2};
  last_reply_key_ = last_reply_key_.next();
  return last_reply_key_;
}

void node_actor::send_request(node_id to, const frame& request, duration timeout,
                              pending_ask pending) {
  // The reply is addressed to a key that only this request has.
  const auto reply_key = request.head().from.actor;
  requests_.emplace(reply_key, std::move(pending));
  node_->registry->add(reply_key, handle());

  // Even an immediate error is deferred, because the callback must not run inside ask().
  if (const auto error = node_->send(to, request); error != errc::none) {
    defer([this, reply_key, error] {
      finish_request(reply_key, failure{error, "the request could not be sent"});
    });
    return;
  }
  after(timeout, [this, reply_key] {
    if (requests_.contains(reply_key))
      finish_request(reply_key, failure{errc::timed_out, "no reply has arrived in time"});
  });
}

void node_actor::finish_request(actor_key reply_key, const result<frame>& outcome) {
  const auto finished = requests_.extract(reply_key);
  if (finished.empty()) return;
  node_->registry->remove(reply_key, handle());
  finished.mapped().on_reply(outcome);
}

void node_actor::register_as(actor_key key) {
  key_ = key;
  node_->registry->add(key, handle());
  attach_functor([node = node_, key, self = caf::actor_cast<caf::actor_addr>(this)] {
    // A successor may have taken the key by now, and must keep it.
    auto registered = node->registry->find(key);
    if (registered && registered.address() == self) node->registry->remove(key, registered);
  });
}

void node_actor::start_inspection(const inspectable& replica) {
  if (!node_->ports.inspector) return;
  node_->ports.inspector->add(replica);
  inspected_ = &replica;
}

void node_actor::stop_inspection(const inspectable& replica) {
  if (node_->ports.inspector) node_->ports.inspector->remove(replica);
}

void node_actor::intercept(kj::FunctionParam<void()> handle_message) {
  if (inspected_ != nullptr) node_->ports.inspector->mark_dirty(inspected_);
  handle_message();
}

// CAF tries the handlers in this order, so the most frequent message comes first.
caf::behavior node_actor::serve(dispatch_table table, local_handlers handlers,
                                std::function<void(const frame&)> fallback) {
  // Nobody awaits a response to these messages. For a handler that returns void, CAF would prepare
  // one.
  using no_response = caf::delegated<void>;
  return {[this, table = std::move(table), fallback = std::move(fallback)](const frame& f) {
            intercept([&] { receive(f, table, fallback); });
            return no_response{};
          },
          [this](const task& work) {
            intercept([&] { work(); });
            return no_response{};
          },
          [this, handlers = std::move(handlers)](const local_message& msg) {
            intercept([&] {
              if (handlers.dispatch(msg)) return;
              node_->ports.log->write(severity::warning, "message_unhandled",
                                      {{"type", msg.type_name()}});
            });
            return no_response{};
          }};
}

void node_actor::receive(const frame& f, const dispatch_table& table,
                         const std::function<void(const frame&)>& fallback) {
  // A frame for the key of a pending ask() is its reply.
  if (const auto asked = requests_.find(f.head().to); asked != requests_.end()) {
    if (asked->second.reply_type == f.type())
      finish_request(asked->first, f);
    else
      report_dropped(*node_, f, "unknown_type");
    return;
  }

  if (table.dispatch(f)) return;
  if (fallback) {
    fallback(f);
    return;
  }

  // If no actor has the key, the frame is a reply that was still in the mailbox when its ask()
  // ended.
  report_dropped(*node_, f, node_->registry->find(f.head().to) ? "unknown_type" : "no_actor");
}

void report_dropped(const node_context& node, const frame& f, std::string_view reason) {
  auto dropped = node.metrics->make_counter("understudy_frames_dropped_total",
                                            "Frames that were not delivered",
                                            {{"reason", std::string{reason}}});
  dropped.add();

  // Count every dropped frame, but log only the first few and then each power of two, so that a
  // peer cannot flood the log.
  constexpr std::uint64_t always_logged_max = 16;
  const auto count = static_cast<std::uint64_t>(dropped.value());
  if (count > always_logged_max && !std::has_single_bit(count)) return;

  // Frames for an actor that has terminated or not yet started are normal during every shutdown and
  // startup.
  auto level = reason == "no_actor" ? severity::debug : severity::warning;
  node.ports.log->write(level, "frame_dropped",
                        {{"reason", std::string{reason}},
                         {"type", frame_type_name(f.type())},
                         {"from", node.name_of(f.head().from.node)},
                         {"count", count}});
}

}  // namespace understudy
