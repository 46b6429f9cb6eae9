#include "actors/singleton/instance_adapter.hpp"

#include <utility>

namespace us::singletons {

instance_adapter::instance_adapter(host* of) : host_(of), actor_(of->handle()) {}

template <class F>
void instance_adapter::order(F f) {
  post(actor_, task{[host = host_, f = std::move(f)] { f(*host); }});
}

void instance_adapter::begin_term(const active_passive::term_start& term) {
  order([term](host& h) { h.begin_term(term); });
}

void instance_adapter::watch(caf::actor watcher, watch_function f) {
  order([watcher = std::move(watcher), f = std::move(f)](host& h) { h.watch(watcher, f); });
}

void instance_adapter::assume(time_point until, caf::actor receiver, status_callback then) {
  tenure_ = std::make_shared<tenure>(until);
  order([with = tenure_, to = host::completion{std::move(receiver), std::move(then)}](host& h) {
    h.assume(with, to);
  });
}

void instance_adapter::hold_until(time_point until) {
  if (tenure_) tenure_->extend(until);
}

/// Nobody waits for the answer: whoever held it is gone.
void instance_adapter::release(caf::actor receiver, status_callback then) {
  const bool at_once = !receiver;
  order([at_once, to = host::completion{std::move(receiver), std::move(then)}](host& h) {
    h.release(at_once, to);
  });
}

void instance_adapter::probe(duration, caf::actor receiver, probe_callback then) {
  post(receiver, task{[then = std::move(then)] { then({}); }});
}

}  // namespace us::singletons
