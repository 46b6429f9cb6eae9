#include "tests/support/record_tags.hpp"

#include <set>
#include <string>

#include "tests/support/record_tags.capnp.h"

using tags::Item;
using tags::Look;
using tags::Tag;

namespace {

void set_tags(Item::Builder item, const std::set<std::string>& tag_set) {
  auto list = item.initTags(static_cast<unsigned>(tag_set.size()));
  unsigned index = 0;
  for (const auto& tag : tag_set) list.set(index++, tag.c_str());
}

}  // namespace

understudy::service tags_service() {
  understudy::service s{"tags"};
  s.on<Tag, Item>([](Tag::Reader change) { return change.getName(); },
                  [](understudy::record<Item>& item, Tag::Reader change, Item::Builder reply) {
                    std::set<std::string> tag_set;
                    for (const auto tag : item.read().getTags()) tag_set.insert(tag.cStr());
                    for (const auto tag : change.getAdd()) tag_set.insert(tag.cStr());
                    for (const auto tag : change.getRemove()) tag_set.erase(tag.cStr());
                    set_tags(item.edit(), tag_set);
                    set_tags(reply, tag_set);
                  });
  s.on<Look, Item>([](Look::Reader look) { return look.getName(); },
                   [](understudy::record<Item>& item, Look::Reader, Item::Builder reply) {
                     item.read_only();
                     reply.setTags(item.read().getTags());
                   });
  return s;
}
