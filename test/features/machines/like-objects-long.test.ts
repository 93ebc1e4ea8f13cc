// only in test:all
import { testLikeObjects } from './like-objects.js';

testLikeObjects(2000);
