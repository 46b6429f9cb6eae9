#include "actors/compare/observed.hpp"

#include "actors/replica/partition_files.hpp"
#include "runtime/config/patterns.hpp"
#include "runtime/loss/loss_files.hpp"

#include <capnp/serialize.h>

#include <utility>

namespace us::compare {

void role_log::close(std::size_t node, duration at) {
  if (!now_[node].what.empty()) spans_.push_back({node, now_[node].what, now_[node].since, at});
}

void role_log::note(std::size_t node, const std::string& what, duration at) {
  if (what == now_[node].what) return;
  close(node, at);
  now_[node] = {what, at};
}

std::vector<node_span> role_log::end(duration at) {
  for (std::size_t i = 0; i < now_.size(); ++i) close(i, at);
  return std::exchange(spans_, {});
}

std::vector<fault_span> spans_of(const fault_plan& plan) {
  std::vector<fault_span> spans;
  for (const auto& each : plan.faults) {
    auto what = to_string(each.kind);
    for (const auto& node : each.nodes) what += " " + node;
    spans.push_back({std::move(what), each.at, each.at + each.lasts});
  }
  return spans;
}

status add_told(disk& where, const std::string& service, clients& of, std::set<write_name>& into) {
  const loss_visitor visit{.on_loss =
                               [&](const loss& lost) {
                                 if (lost.type != capnp::typeId<message::Marked>()) return;
                                 capnp::FlatArrayMessageReader body{as_words(lost.body)};
                                 into.insert(of.name_of(body.getRoot<message::Marked>()));
                               },
                           .on_update = [](const loss_update&) {}};
  for (const auto& pattern : all_patterns()) {
    if (!pattern.files) continue;
    const auto directories = loss_directories(where, pattern.directory(service));
    if (!directories) return directories.error();
    for (const auto& directory : *directories)
      if (const auto read = read_loss_files(where, directory, visit); !read) return read.error();
  }
  return done{};
}

}  // namespace us::compare
