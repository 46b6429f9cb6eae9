#include "runtime/simulation/faults/foreign_cluster.hpp"

#include "runtime/simulation/world.hpp"

namespace us::sim {

namespace {

/// Every node has an address of its own, under its name in the simulation.
endpoint address_of(const std::string& name) {
  return {name, 1};
}

/// Whether they would link. A member is where the others have it, a stranger is not. Who does not
/// link knows why, as on real machines.
bool takes(const node& by, const node& other) {
  const auto& self = by.context();
  const auto& greets = other.context();
  if (!self || !greets) return true;
  const auto own = self->identity->id();
  const auto its = greets->identity->id();
  const bool known = !own.none() && !its.none();
  if (known ? own == its : !other.foreign()) return true;
  const auto reason = rules::check_same_cluster(self->cluster, {self->name, own, {}},
                                   {greets->name, its, to_string(address_of(other.name()))},
                                   address_of(greets->name));
  if (reason.empty()) return true;
  self->identity->record_foreign_node(greets->id, reason, self->ports.clock->now());
  greets->identity->record_foreign_node(self->id, reason, greets->ports.clock->now());
  return false;
}

}  // namespace

void foreign_cluster::come(const node& mistaken) {
  world_.note("strangers have the address of " + mistaken.name());
  for (const auto& name : std::vector{world_.names()}) {
    if (name == mistaken.name()) continue;
    auto* there = named(node_id_of(name), mistaken);
    if (there == nullptr) {
      there = &world_.add_foreign_node("strange-" + name + "-to-" + mistaken.name(),
                                   world_.find(name).program(), {name, mistaken.name()});
      all_.push_back(there);
    }
    there->start();
  }
}

void foreign_cluster::go() {
  for (auto* each : all_) each->kill();
}

node* foreign_cluster::named(node_id id, const node& mistaken) const {
  for (auto* each : all_)
    if (each->id() == id && each->foreign()->mistaken == mistaken.name()) return each;
  return nullptr;
}

/// The stranger that has the link of the member with this id.
node* foreign_cluster::accepted(const node& by, node_id id) const {
  auto* other = named(id, by);
  return other != nullptr && other->running() && by.running() && takes(by, *other) ? other
                                                                                   : nullptr;
}

node* foreign_cluster::reached(const node& from, node_id to) const {
  auto* member = world_.find(to);
  if (member == nullptr) return nullptr;
  if (all_.empty()) return takes(*member, from) ? member : nullptr;
  if (!from.foreign()) {
    if (auto* instead = accepted(from, to)) return instead;
    return accepted(*member, from.id()) == nullptr && takes(*member, from) ? member : nullptr;
  }
  if (member->name() == from.foreign()->mistaken)
    return accepted(*member, from.id()) != nullptr ? member : nullptr;
  return named(to, world_.find(from.foreign()->mistaken));
}

}  // namespace us::sim
