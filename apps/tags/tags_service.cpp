#include "apps/tags/tags_service.hpp"

#include <set>
#include <string>

#include "apps/tags/tags.capnp.h"

using tags::Item;
using tags::Look;
using tags::Tag;

namespace {

void fill(Item::Builder item, const std::set<std::string>& all) {
  auto list = item.initTags(static_cast<unsigned>(all.size()));
  unsigned at = 0;
  for (const auto& tag : all) list.set(at++, tag.c_str());
}

}  // namespace

us::service tags_service() {
  us::service s{"tags"};
  s.on<Tag, Item>([](Tag::Reader change) { return change.getName(); },
                  [](us::record<Item>& item, Tag::Reader change, Item::Builder reply) {
                    std::set<std::string> all;
                    for (const auto tag : item.read().getTags()) all.insert(tag.cStr());
                    for (const auto tag : change.getAdd()) all.insert(tag.cStr());
                    for (const auto tag : change.getRemove()) all.erase(tag.cStr());
                    fill(item.edit(), all);
                    fill(reply, all);
                  });
  s.on<Look, Item>([](Look::Reader look) { return look.getName(); },
                   [](us::record<Item>& item, Look::Reader, Item::Builder reply) {
                     item.read_only();
                     reply.setTags(item.read().getTags());
                   });
  return s;
}
