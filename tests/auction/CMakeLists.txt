understudy_test(auction_test LABEL sim SOURCES auction_test.cpp LINK understudy::testkit auction_schemas)

add_test(NAME auction_page COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/page_test.py $<TARGET_FILE:auction>)
set_tests_properties(auction_page PROPERTIES LABELS cluster TIMEOUT 600)
