#include "tests/runtime/simulation/checkers/random_history.hpp"

#include <map>
#include <random>
#include <vector>

namespace understudy::checkers::test {

namespace {

/// A simulated client. An operation is invoked, takes effect and completes in three randomly
/// scheduled steps.
struct client {
  enum class stage { idle, invoked, applied } stage = stage::idle;
  history::index operation = 0;
  completion end;
};

class history_generator {
 public:
  history_generator(const history_shape& shape, std::uint64_t seed)
      : shape_(shape), random_(seed), clients_(shape.clients) {}

  history run() {
    while (history_.size() < shape_.operations || busy_ > 0) {
      const auto process = below(clients_.size());
      step(clients_[process], static_cast<std::int64_t>(process));
    }
    return std::move(history_);
  }

 private:
  std::uint64_t below(std::uint64_t bound) { return random_() % bound; }
  bool with_probability(std::uint64_t percent) { return below(100) < percent; }

  void step(client& c, std::int64_t process) {
    now_ += 1 + static_cast<std::int64_t>(below(50));
    switch (c.stage) {
      case client::stage::idle: return begin(c, process);
      case client::stage::invoked: return take_effect(c);
      case client::stage::applied: break;
    }
    c.end.time_ns = now_;
    history_.complete(c.operation, c.end);
    c.stage = client::stage::idle;
    --busy_;
  }

  void begin(client& c, std::int64_t process) {
    if (history_.size() == shape_.operations) return;
    invocation call{.process = process,
                    .f = verb(),
                    .key = "k" + std::to_string(below(shape_.keys)),
                    .input = {},
                    .expected = {},
                    .time_ns = now_};
    if (call.f == "cas") call.expected = states_[call.key];
    if (call.f == "cas" && with_probability(40)) call.expected = value();
    if (call.f != "read" && call.f != "get") call.input = value();
    c.operation = history_.invoke(call);
    c.stage = client::stage::invoked;
    ++busy_;
  }

  void take_effect(client& c) {
    const auto& o = history_[c.operation];
    auto& state = states_[o.key];
    c.end = {};
    c.stage = client::stage::applied;
    const bool open = with_probability(shape_.open_percent);
    if (open) c.end.outcome = operation_outcome::open;
    if (open && with_probability(50)) return;  // The operation never takes effect.
    if (o.f == "read" || o.f == "get") c.end.output = state;
    if (o.f == "write" || o.f == "put") state = o.input;
    if (o.f == "append") state = kv_bytes(state).value_or("") + kv_bytes(o.input).value_or("");
    if (o.f == "cas" && state == o.expected)
      state = o.input;
    else if (o.f == "cas" && !open)
      c.end.outcome = operation_outcome::failed;
  }

  std::string verb() {
    if (shape_.model == object_model::key_value)
      return with_probability(45) ? "get" : with_probability(60) ? "append" : "put";
    if (with_probability(shape_.cas_percent)) return "cas";
    return with_probability(50) ? "read" : "write";
  }
  history_value value() {
    const auto number = shape_.values == 0 ? ++unique_ : below(shape_.values);
    if (shape_.model == object_model::key_value) return std::to_string(number) + ".";
    return static_cast<std::int64_t>(number);
  }

  history_shape shape_;
  std::mt19937_64 random_;
  std::vector<client> clients_;
  history history_;
  std::map<std::string, history_value> states_;
  std::size_t busy_ = 0;
  std::uint64_t unique_ = 0;
  std::int64_t now_ = 0;
};

bool observed(const operation& o) {
  return o.outcome == operation_outcome::done && (o.f == "read" || o.f == "get");
}

struct event {
  history::index operation;
  bool begins;
};

/// Returns a copy of `h` in which the operation `changed` returns `output`.
history copy_with(const history& h, history::index changed, const history_value& output) {
  std::map<std::size_t, event> events;
  for (history::index i = 0; i < h.size(); ++i) {
    events[h[i].invoked_at] = {i, true};
    if (h[i].completed_at != operation::never) events[h[i].completed_at] = {i, false};
  }
  history copy;
  std::map<std::int64_t, history::index> busy;
  for (const auto& [position, e] : events) {
    const auto& o = h[e.operation];
    if (!e.begins) {
      copy.complete(e.operation,
                    {o.outcome, e.operation == changed ? output : o.output, 0, o.completed_ns});
      busy.erase(o.process);
      continue;
    }
    if (busy.contains(o.process))
      copy.complete(busy[o.process], {operation_outcome::open, {}, 0, o.time_ns});
    copy.invoke(o);
    busy[o.process] = e.operation;
  }
  return copy;
}

}  // namespace

history random_history(const history_shape& shape, std::uint64_t seed) {
  return history_generator{shape, seed}.run();
}

history with_one_wrong_read(const history& h, std::uint64_t seed) {
  std::mt19937_64 random{seed};
  std::map<std::string, std::vector<history::index>> reads;
  for (history::index i = 0; i < h.size(); ++i)
    if (observed(h[i])) reads[h[i].key].push_back(i);
  if (reads.empty()) return h;
  auto at = reads.begin();
  std::advance(at, random() % reads.size());
  const auto changed = at->second[random() % at->second.size()];
  const auto other = at->second[random() % at->second.size()];
  return copy_with(h, changed, h[other].output);
}

}  // namespace understudy::checkers::test
