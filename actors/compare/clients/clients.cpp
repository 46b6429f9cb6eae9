#include "actors/compare/clients/clients.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

namespace us::compare {

using namespace std::chrono_literals;

clients::clients(access& through, const combination& under, const us::service& service,
                 const workload& load, clients_options how, random_source& chance)
    : through_(through),
      under_(under),
      service_(service),
      load_(load),
      how_(how),
      chance_(chance),
      heard_(how.clients) {
  for (std::uint32_t i = 0; i < how_.clients; ++i) at_.push_back(i % through_.nodes());
}

void clients::start() {
  began_ = through_.now();
  for (std::uint32_t i = 0; i < how_.clients; ++i)
    schedule_next(i, began_ + how_.interval * i / how_.clients);
}

/// What was due while this thread was busy is asked late, and not left out.
void clients::schedule_next(std::uint32_t client, duration due) {
  through_.after(std::max(due - through_.now(), duration{0}), [this, client, due] {
    if (stopped_) return;
    ask(client);
    schedule_next(client, due + how_.interval);
  });
}

std::uint32_t clients::number_of(const std::string& key) {
  const auto [at, is_new] = numbers_.emplace(key, static_cast<std::uint32_t>(keys_.size()));
  if (is_new) keys_.push_back(key);
  return at->second;
}

std::shared_ptr<marked_request> clients::make_request(const workload::question& question) {
  capnp::MallocMessageBuilder message;
  const auto body = message.getRoot<capnp::AnyPointer>();
  question.fill(body, chance_);
  const auto what = std::make_shared<marked_request>();
  what->type = question.type;
  what->body = capnp::messageToFlatArray(message);
  const auto* type = service_.find(question.type);
  if (type != nullptr && type->keys_of)
    if (const auto keys = type->keys_of(body.asReader()).keys; keys.size() == 1)
      what->key = keys.front();
  return what;
}

bool clients::wait_until_serving(duration limit) {
  const auto serving = std::make_shared<std::set<std::size_t>>();
  const auto until = through_.now() + limit;
  while (through_.now() < until) {
    for (std::size_t node = 0; node < through_.nodes(); ++node)
      if (!serving->contains(node))
        through_.ask(how_.clients, node, make_request(load_.choose(chance_)),
                     [serving, node](const node_reply& reply) {
                       if (reply.what == node_reply::kind::done) serving->insert(node);
                     });
    if (through_.run_until([&] { return serving->size() == through_.nodes(); }, 200ms))
      return true;
  }
  return false;
}

void clients::ask(std::uint32_t client) {
  const auto number = requests_.size();
  const auto& question = load_.choose(chance_);
  const auto what = make_request(question);
  auto& request = requests_.emplace_back();
  request.client = client;
  request.asked = through_.now() - began_;
  if (under_.keeps_records()) {
    request.what = question.what;
    request.key = number_of(what->key);
    if (request.what == seen_request::kind::write)
      request.mark = (std::uint64_t{client} + 1) << 32u | ++written_[{request.key, client}];
    what->mark = request.mark;
  }
  open_[number].what = what;
  through_.after(how_.timeout, [this, number] { give_up(number); });
  send(number);
}

void clients::send(std::size_t number) {
  auto& request = requests_[number];
  auto& open = open_.at(number);
  if (under_.one_address()) {
    const auto holder = through_.holder(request.client);
    if (!holder) return;  // nobody takes it, and the client waits until its patience ends
    at_[request.client] = *holder;
  }
  open.sent_to = request.node = at_[request.client];
  open.sent_at = through_.now();
  open.maybe = true;
  ++open.attempts;
  through_.ask(request.client, open.sent_to, open.what,
               [this, number](const node_reply& reply) { on_reply(number, reply); });
  through_.after(how_.silence, [this, number] { leave_if_silent(number); });
}

void clients::on_reply(std::size_t number, const node_reply& reply) {
  const auto open = open_.find(number);
  if (open == open_.end()) return;
  auto& request = requests_[number];
  using kind = node_reply::kind;
  if (reply.what == kind::done || reply.what == kind::handler_failed) {
    if (open->second.sent_to == at_[request.client]) heard_[request.client] = through_.now();
    request.seen = reply.marks;
    // A write that found nothing to change leaves no mark, and has nothing to lose.
    if (request.what == seen_request::kind::write && !reply.changed)
      request.what = seen_request::kind::other;
    return ended(number, ending::done);
  }
  if (reply.what == kind::unknown && !how_.repeat_unknown) return ended(number, ending::unknown);
  open->second.maybe = reply.what == kind::unknown;
  leave_node_of(request.client, open->second.sent_to);
  // All nodes were asked: they need time.
  through_.after(open->second.attempts < through_.nodes() ? 1ms : 20ms, [this, number] {
    if (open_.contains(number)) send(number);
  });
}

void clients::ended(std::size_t request, ending how) {
  requests_[request].how = how;
  requests_[request].ended = through_.now() - began_;
  open_.erase(request);
}

void clients::give_up(std::size_t request) {
  const auto open = open_.find(request);
  if (open == open_.end()) return;
  leave_node_of(requests_[request].client, open->second.sent_to);
  ended(request, open->second.maybe ? ending::unknown : ending::rejected);
}

void clients::leave_if_silent(std::size_t request) {
  const auto found = open_.find(request);
  if (found == open_.end()) return;
  const auto& open = found->second;
  const auto client = requests_[request].client;
  // It may have been sent again since, to a node that has its own time.
  if (through_.now() - open.sent_at >= how_.silence && heard_[client] < open.sent_at)
    leave_node_of(client, open.sent_to);
}

/// Once, whatever else of the client waits there.
void clients::leave_node_of(std::uint32_t client, std::size_t node) {
  if (at_[client] == node) at_[client] = (node + 1) % through_.nodes();
}

write_name clients::name_of(message::Marked::Reader request) {
  return {number_of(std::string{bytes_of(request.getKey())}), request.getMark()};
}

std::optional<std::map<std::uint32_t, mark_set>> clients::read_all(duration limit) {
  constexpr std::size_t at_once = 200;
  struct reading {
    std::map<std::uint32_t, mark_set> found;
    std::size_t open = 0;
  };
  const auto all = std::make_shared<reading>();  // an answer may come after the limit
  const auto until = through_.now() + limit;
  for (std::size_t node = 0; all->found.size() < keys_.size();
       node = (node + 1) % through_.nodes()) {
    for (std::uint32_t key = 0; key < keys_.size() && all->open < at_once; ++key) {
      if (all->found.contains(key)) continue;
      ++all->open;
      const auto only_marks = std::make_shared<marked_request>();
      only_marks->key = keys_[key];
      through_.ask(how_.clients, node, only_marks, [all, key](const node_reply& reply) {
        --all->open;
        if (reply.what == node_reply::kind::done) all->found[key] = reply.marks;
      });
    }
    if (!through_.run_until([&] { return all->open == 0; }, limit) || through_.now() > until)
      return std::nullopt;
  }
  return std::move(all->found);
}

}  // namespace us::compare
