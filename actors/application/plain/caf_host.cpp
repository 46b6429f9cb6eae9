// Two actors take part. The *host* is a plain actor, and runs on the node's event loop. The *child*
// is the program's CAF actor, and runs on the threads of CAF's scheduler.
//
// - From the child to the cluster: the child sends a CAF message to a *handle* (make_handle()). The
//   handle wraps it in a caf_call, and passes it to the host, which makes the call.
// - From the cluster to the child: the host passes each request to its caf_feeder.
#include "actors/application/plain/caf_host.hpp"

#include <understudy/caf.hpp>

#include "actors/application/plain/actor_host.hpp"
#include "actors/application/plain/caf_feeder.hpp"
#include "actors/application/plain/task_batcher.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <caf/send.hpp>

namespace understudy::detail {

namespace {

void start_or_reject(const caf_link::starter& start, caller& from,
                     const std::shared_ptr<caf_call>& call) {
  if (!start(from, call))
    call->fail({outcome_kind::rejected, message::Reason::MALFORMED,
                "the message is not one caf_message<T> that the receiver lists"});
}

caf::error exit_reason_of_instance(const instance_end& ended) {
  switch (ended.reason) {
    case end_reason::failed: return caf::make_error(caf::sec::runtime_error, ended.text);
    case end_reason::stopped: return caf::exit_reason::user_shutdown;
    default: return caf::exit_reason::remote_link_unreachable;
  }
}

}  // namespace

// -- From the child to the cluster

caf_call::~caf_call() {
  on_host_end_.reset();  // Waits for the callback, if another thread is running it.
  // Without a response, the child would wait for ever.
  abandon{this}();
}

void caf_call::end_with_host(std::stop_token host_end) {
  on_host_end_.emplace(std::move(host_end), abandon{this});
}

void caf_call::abandon::operator()() const {
  if (!call->mail_.sender) return;  // The call has its response.
  call->fail({call->is_started_ ? outcome_kind::unknown : outcome_kind::rejected,
              message::Reason::NONE, "the owner of the handle has ended, or has lost its lease"});
}

void caf_call::reply(caf::message content) {
  // Clearing the sender ensures that there is only one response.
  const auto sender = std::exchange(mail_.sender, nullptr);
  // A request always needs a response. The sender of any other message gets only a reply with
  // content, as it would from a CAF actor.
  if (mail_.id.is_request() || !content.empty())
    send_mail(sender, {mail_.receiver, mail_.id.response_id(), std::move(content)}, loop_);
}

void caf_call::fail(const call_outcome& outcome) {
  // A CAF actor quits if it receives an error that is not the response to a request. The sender of
  // any other message is therefore not told.
  if (!mail_.id.is_request()) mail_.sender = nullptr;
  if (mail_.sender) reply(caf::make_message(error_of_outcome(outcome)));
}

caf::actor caf_link::make_handle(starter start) const {
  return make_callback_actor(*system, [link = *this, start](caf_mail mail) {
    // This runs on the sender's thread. A reply from the handle may be answered in turn, which must
    // not start another call.
    if (mail.id.is_response()) return;

    auto start_call = [&object = *link.object, start,
                       call = std::make_shared<caf_call>(std::move(mail), link.loop)] {
      call->end_with_host(object.end_token());
      start_or_reject(start, object, call);
    };
    // The call starts on the event loop, for the caller of the request that the sender is handling.
    // A host that has ended or has lost its lease drops the task, and the destructor of the
    // caf_call then sends the rejection.
    link.to_host->add(task{continue_current_work(*link.node, std::move(start_call))});
  });
}

/// The host's side of a handle that is bound to one instance. Its monitor owns it, so the handle
/// exits when the instance or the host ends. Calls wait until the monitor has found the instance.
class caf_host::instance_handle final : public caller, private call_transport {
 public:
  explicit instance_handle(caf_link::starter start) : start_(std::move(start)) {}
  ~instance_handle() override {
    exit_callback_actor(handle, exit_reason_of_instance(end));
    for (const auto& each : waiting_) reject(*each);
  }

  static void reject(caf_call& call) {
    call.fail({outcome_kind::rejected, message::Reason::NONE,
               "the instance of this handle has ended, or is unreachable"});
  }
  void add(const std::shared_ptr<caf_call>& call) {
    if (next_ == nullptr)
      waiting_.push_back(call);
    else
      start_or_reject(start_, *this, call);
  }
  void on_attached(std::uint64_t instance, call_transport& next) {
    instance_ = instance;
    next_ = &next;
    for (const auto& each : std::exchange(waiting_, {})) add(each);
  }

  caf::actor handle;
  instance_end end;

 private:
  call_transport& transport() override { return *this; }
  std::shared_ptr<call_state> start_call(call_request request) override {
    request.instance = instance_;
    return next_->start_call(std::move(request));
  }
  void start_watch(std::shared_ptr<watch_state> watch) override {
    next_->start_watch(std::move(watch));
  }

  const caf_link::starter start_;
  std::uint64_t instance_ = 0;
  call_transport* next_ = nullptr;  ///< Null until the monitor has attached.
  std::vector<std::shared_ptr<caf_call>> waiting_;
};

caf::actor caf_link::make_instance_handle(call_address of, starter start) const {
  const auto bound = std::make_shared<caf_host::instance_handle>(std::move(start));
  auto handle = make_handle([weak = std::weak_ptr{bound}](caller&, const auto& call) {
    if (const auto alive = weak.lock())
      alive->add(call);
    else
      caf_host::instance_handle::reject(*call);
    return true;
  });
  bound->handle = handle;

  // This task precedes those of the handle's messages.
  const auto bind = [target = object, of = std::move(of), bound] { target->bind(of, bound); };
  to_host->add(task{continue_current_work(*node, bind)});
  return handle;
}

std::stop_token caf_host::end_token() const {
  return lifetime_->end.get_token();
}

void caf_host::bind(call_address of, const std::shared_ptr<instance_handle>& handle) {
  const auto on_end = [handle](const instance_end& how) { handle->end = how; };
  const auto on_attached = [this, handle](std::uint64_t instance) {
    handle->on_attached(instance, transport());
  };
  scope("instance_of()").monitor(transport(), {std::move(of), on_end, on_attached});
}

// -- From the cluster to the child

void caf_host::start() {
  auto& host = scope("start()").host();
  const auto to_host = std::make_shared<task_batcher>(*scope_);
  link_ = {&host.system(), host.node().ports.loop, to_host, this, &host.node()};
  const auto child = spawn_({node().name, start_context(), link_});
  if (!child) throw std::invalid_argument{"the function has spawned no CAF actor"};
  feeder_ = std::make_shared<caf_feeder>(*scope_, *gate_, to_host, child.address());
  gate_->on_clear([feeder = feeder_] { feeder->close(); });

  // The child ends with its host. It gets two kills, one with high and one with normal priority.
  // The first overtakes a full mailbox. The second is for a child that is inside await(): CAF 0.17
  // then postpones all other messages, and after the response it looks again only at those with the
  // response's priority. The first kill would stay postponed.
  host.attach_functor([child] {
    kill_now(child);
    caf::anon_send_exit(child, caf::exit_reason::kill);
  });

  // The host fails with its CAF actor, so that the supervisor replaces both. An actor without
  // requests may simply finish.
  child->attach_functor([&host, link = link_, ended = child.address(),
                         may_quit = !takes_requests_](const caf::error& reason) {
    const bool has_quit = !reason || reason == caf::exit_reason::normal;
    if (has_quit && may_quit)
      return link.to_host->add(task{[&host] { static_cast<actor_host&>(host).report_finished(); }});
    const auto text = has_quit ? "the CAF actor has quit" : exit_reason_text(*link.system, reason);
    // The host must first learn which request was in its handler, from the ping behind that
    // request. CAF 1.x rejects the waiting messages only after this function, so a further ping
    // waits for that.
    ask_caf_actor(*link.system, ended, make_ping(), [link, text](const caf::message&) {
      link.to_host->add(task{[text] { throw std::runtime_error{text}; }});
    });
  });

  // Requests wait until the actor has initialized itself, which its response to a ping shows. If it
  // ends instead, the gate stays closed, so that they go to the next instance.
  const auto open_gate = gate_->hold(message::Reason::OVERLOADED, "its CAF actor");
  ask_caf_actor(*link_.system, child.address(), make_ping(), [open_gate](const caf::message& pong) {
    if (!shows_end_of_actor(pong)) open_gate();
  });
}

void caf_host::forward(caf::message request, std::size_t bytes, response_callback on_reply) {
  feeder_->add(std::move(request), bytes, std::move(on_reply));
}

}  // namespace understudy::detail
