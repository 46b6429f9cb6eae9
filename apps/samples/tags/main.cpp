// Stores a set of tags for each item. The set is a CRDT, so concurrent writes on different nodes
// are merged (see docs/patterns/conflicts.md).
#include <understudy/app.hpp>

#include <set>
#include <string>

#include "apps/samples/tags/tags.capnp.h"

struct item : understudy::entity<Item> {
  using requests = understudy::list<Tag>;
  static constexpr bool public_state = true;

  void on(Tag::Reader change) {
    std::set<std::string> tags;
    for (const auto tag : read().getTags()) tags.insert(tag);
    for (const auto tag : change.getAdd()) tags.insert(tag);
    for (const auto tag : change.getRemove()) tags.erase(tag);
    auto stored = edit().initTags(static_cast<unsigned>(tags.size()));
    for (unsigned index = 0; const auto& tag : tags) stored.set(index++, tag);
  }
};

int main(int argc, char** argv) {
  return understudy::main(argc, argv, understudy::service{"tags"}.add<item>("item"));
}
