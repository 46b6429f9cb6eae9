#include <understudy/app.hpp>

#include "apps/tags/tags_service.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, tags_service);
}
